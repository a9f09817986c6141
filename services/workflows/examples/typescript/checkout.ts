// Checkout has steps, transactions, a queue and messages, and survives kill -9 at any point.
//
// An order reserves stock, enqueues its payment, waits for the payment's message, and ships. Each
// transaction inserts a row into order_effect. No constraint prevents a duplicate: the library
// commits the row together with the record of the step.
//
// usage: npm ci && npx tsc && dbos service create checkout -- node checkout.js

import { randomUUID } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { DBOS } from "@dbos-inc/dbos-sdk";
import { KnexDataSource } from "@dbos-inc/knex-datasource";
import { knex } from "knex";

const ORDERS = 5;
const PAYMENTS_AT_ONCE = 2;
const BANK_DELAY_MS = 4000;
const PATIENCE_S = 3600;
const CREATE_TABLE = `CREATE TABLE IF NOT EXISTS order_effect (
  effect_id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  order_id int NOT NULL,
  effect text NOT NULL)`;

const url = process.env.DBOS_SYSTEM_DATABASE_URL;
if (!url) {
  console.error("set DBOS_SYSTEM_DATABASE_URL, or start this program with `dbos service create`");
  process.exit(1);
}
const config = { client: "pg", connection: url };
const database = new KnexDataSource("shop", config);

async function record(orderID: number, effect: string): Promise<void> {
  const insert = async () => {
    await database.client("order_effect").insert({ order_id: orderID, effect });
  };
  await database.runTransaction(insert, { name: effect });
}

// Stands for a request to another system. It runs again if a crash interrupts it.
async function callBank(): Promise<string> {
  await setTimeout(BANK_DELAY_MS);
  return randomUUID();
}

const payment = DBOS.registerWorkflow(
  async (orderID: number) => {
    const receipt = await DBOS.runStep(callBank, { name: "callBank" });
    await record(orderID, "charged");
    await DBOS.send(`order-${orderID}`, receipt, "paid");
    return receipt;
  },
  { name: "payment" },
);

const order = DBOS.registerWorkflow(
  async (orderID: number) => {
    await record(orderID, "reserved");
    const options = { workflowID: `payment-${orderID}`, queueName: "payments" };
    await DBOS.startWorkflow(payment, options)(orderID);
    const receipt = await DBOS.recv<string>("paid", PATIENCE_S);
    if (receipt === null) {
      throw new Error(`order ${orderID} was not paid`);
    }
    await record(orderID, "shipped");
    return receipt;
  },
  { name: "order" },
);

// The data source connects at launch, before the library would create the database.
async function createDatabase(address: URL): Promise<void> {
  const name = address.pathname.slice(1);
  address.pathname = "/postgres";
  const server = knex({ client: "pg", connection: address.href });
  if (!(await server("pg_database").where({ datname: name }).first("datname"))) {
    await server.raw("CREATE DATABASE ??", [name]);
  }
  await server.destroy();
}

async function main(url: string): Promise<void> {
  await createDatabase(new URL(url));
  const setup = knex(config);
  await setup.raw(CREATE_TABLE);
  await setup.destroy();
  DBOS.setConfig({ name: "checkout", systemDatabaseUrl: url });
  // Launching resumes the workflows that this executor left unfinished.
  await DBOS.launch();
  await DBOS.registerQueue("payments", { globalConcurrency: PAYMENTS_AT_ONCE });
  for (let orderID = 1; orderID <= ORDERS; orderID++) {
    // A workflow id is an idempotency key: a restart places no order twice.
    await DBOS.startWorkflow(order, { workflowID: `order-${orderID}` })(orderID);
  }
}

main(url).catch((error) => {
  console.error(error);
  process.exit(1);
});
