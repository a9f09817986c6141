// The TypeScript library's counterpart of app.py.
//
// usage: node app.cjs URL SCHEMA
"use strict";

const readline = require("node:readline");
const { DBOS } = require("@dbos-inc/dbos-sdk");

const double = (number) => DBOS.runStep(async () => 2 * number, { name: "double" });
const child = DBOS.registerWorkflow(() => DBOS.recv("go", 600), { name: "child" });
const sample = DBOS.registerWorkflow(
  async (number, waits) => {
    await double(number);
    for (const value of [1, 2]) {
      await DBOS.setEvent("progress", value);
      await DBOS.writeStream("log", value);
    }
    if (waits) {
      await DBOS.startWorkflow(child, { workflowID: `${DBOS.workflowID}-child` })();
      await DBOS.recv("go", 600);
    }
    return double(number + 1);
  },
  { name: "sample" },
);

const commands = {
  run: async (workflowID) => {
    const handle = await DBOS.startWorkflow(sample, { workflowID, queueName: "served" })(20, false);
    await handle.getResult();
  },
  start: (workflowID) => DBOS.startWorkflow(sample, { workflowID })(20, true),
  park: (workflowID) => {
    const enqueueOptions = { priority: 5, deduplicationID: workflowID };
    return DBOS.startWorkflow(sample, { workflowID, queueName: "parked", enqueueOptions })(20, false);
  },
  fork: (id, newWorkflowID, step, queue) =>
    DBOS.forkWorkflow(id, step, { newWorkflowID, queueName: queue ?? undefined }),
  cancel: (id) => DBOS.cancelWorkflow(id, { cancelChildren: true }),
  resume: (id, queue) => DBOS.resumeWorkflow(id, { queueName: queue ?? undefined }),
  send: (id) => DBOS.send(id, "now", "go"),
};

async function main() {
  const [systemDatabaseUrl, systemDatabaseSchemaName] = process.argv.slice(2);
  DBOS.setConfig({
    name: "sample",
    systemDatabaseUrl,
    systemDatabaseSchemaName,
    listenQueues: ["served"],
  });
  await DBOS.launch();
  await DBOS.registerQueue("served");
  await DBOS.registerQueue("parked");
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [name, ...parameters] = JSON.parse(line);
    await commands[name](...parameters);
    console.log("done");
  }
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
