// DBOS Transact for TypeScript, given only a URL. Patches alone need a setting.
//
// usage: node transact.cjs URL
//
// The library creates the database and runs its migrations. Transactions are not covered, because
// they need a separate data source package.

const assert = require("node:assert/strict");
const { after, before, beforeEach, describe, test } = require("node:test");
const { setTimeout: pause } = require("node:timers/promises");

const { DBOS, Debouncer, Error: errors } = require("@dbos-inc/dbos-sdk");
const { Client } = require("pg");

const url = process.argv[2];
const PATIENCE_MS = 60_000;
const POLL_MS = 50;

const executed = [];
const released = new Set();

async function waitUntil(condition) {
  const deadline = Date.now() + PATIENCE_MS;
  while (!(await condition())) {
    assert.ok(Date.now() < deadline, `${condition} did not become true`);
    await pause(POLL_MS);
  }
}

async function query(sql, values) {
  const client = new Client(url);
  await client.connect();
  try {
    return (await client.query(sql, values)).rows;
  } finally {
    await client.end();
  }
}

const workflow = (name, body) => DBOS.registerWorkflow(body, { name });
const start = (target, options, ...args) => DBOS.startWorkflow(target, options)(...args);
const enqueue = (queueName, enqueueOptions, target, ...args) =>
  start(target, { queueName, enqueueOptions }, ...args);
const result = async (handle) => (await handle).getResult({ pollingIntervalMs: POLL_MS });
const status = async (handle) => (await handle.getStatus()).status;
const stepNames = async (id) => (await DBOS.listWorkflowSteps(id)).map((step) => step.name);

const record = DBOS.registerStep(
  async (label) => {
    executed.push(label);
    return label;
  },
  { name: "record" },
);
const echo = workflow("echo", (label) => record(label));
const twoSteps = workflow("twoSteps", async () => (await record("a")) + (await record("b")));
const parent = workflow("parent", async (label) => (await echo(label)).toUpperCase());
const sleeper = workflow("sleeper", (ms) => DBOS.sleep(ms));
const scheduled = workflow("scheduled", async (_when, context) => context);
const patched = workflow("patched", async () => record(await DBOS.patch("change")));
const gated = workflow("gated", async (gate) => {
  await record(gate);
  await DBOS.runStep(() => waitUntil(() => released.has(gate)), { name: "hold" });
  return record(`after ${gate}`);
});
const receiver = workflow("receiver", async (count) => {
  const messages = [];
  while (messages.length < count) messages.push(await DBOS.recv("topic", 600));
  await DBOS.setEvent("received", messages);
  return messages;
});
const producer = workflow("producer", async () => {
  for (const value of [0, 1, 2]) await DBOS.writeStream("numbers", value);
  await DBOS.closeStream("numbers");
});
const endless = workflow("endless", async () => {
  for (;;) await DBOS.sleep(POLL_MS);
});

describe("DBOS Transact", { timeout: 4 * PATIENCE_MS }, () => {
  before(async () => {
    DBOS.setConfig({ name: "check", systemDatabaseUrl: url, enablePatching: true });
    await DBOS.launch();
    const queues = {
      plain: {},
      serial: { globalConcurrency: 1 },
      limited: { rateLimit: { limitPerPeriod: 2, periodSec: 1 } },
      partitioned: { partitionConcurrency: 1 },
    };
    for (const [name, limits] of Object.entries(queues)) {
      await DBOS.registerQueue(name, { minPollingIntervalMs: POLL_MS, ...limits });
    }
  });
  beforeEach(() => executed.splice(0));
  after(() => DBOS.shutdown());

  test("a repeated workflow returns its recorded result", async () => {
    assert.equal(await result(start(twoSteps, { workflowID: "once" })), "ab");
    assert.equal(await result(start(twoSteps, { workflowID: "once" })), "ab");
    assert.deepEqual(executed, ["a", "b"]);
    assert.deepEqual(await stepNames("once"), ["record", "record"]);
  });

  test("a child is listed under its parent", async () => {
    assert.equal(await result(start(parent, { workflowID: "parent" }, "child")), "CHILD");
    const children = await DBOS.listWorkflows({ parentWorkflowID: "parent" });
    assert.deepEqual(
      children.map((child) => child.output),
      ["child"],
    );
  });

  test("a queue obeys its concurrency and priorities", async () => {
    const handles = [await enqueue("serial", {}, gated, "first")];
    await waitUntil(() => executed.length);
    for (const priority of [3, 1, 2]) {
      handles.push(await enqueue("serial", { priority }, echo, priority));
    }
    await result(enqueue("plain", {}, echo, "other queue"));
    released.add("first");
    await Promise.all(handles.map(result));
    assert.deepEqual(executed, ["first", "other queue", "after first", 1, 2, 3]);
  });

  test("a queue obeys its rate limit", async () => {
    const handles = await Promise.all([0, 1, 2].map((n) => enqueue("limited", {}, echo, n)));
    assert.deepEqual(await Promise.all(handles.map(result)), [0, 1, 2]);
    const runs = await DBOS.listWorkflows({ queueName: "limited" });
    const starts = runs.map((run) => run.dequeuedAt);
    assert.ok(Math.max(...starts) - Math.min(...starts) >= 990, `${starts}`);
  });

  test("a busy partition delays only its own workflows", async () => {
    await enqueue("partitioned", { queuePartitionKey: "a" }, gated, "busy");
    await waitUntil(() => executed.length);
    const behind = await enqueue("partitioned", { queuePartitionKey: "a" }, echo, "behind");
    await result(enqueue("partitioned", { queuePartitionKey: "b" }, echo, "beside"));
    released.add("busy");
    await result(behind);
    assert.deepEqual(executed, ["busy", "beside", "after busy", "behind"]);
  });

  test("a deduplication id is taken until its workflow ends", async () => {
    const unique = (target, label) => enqueue("plain", { deduplicationID: "key" }, target, label);
    const first = await unique(gated, "unique");
    await assert.rejects(unique(gated, "twin"), errors.DBOSQueueDuplicatedError);
    released.add("unique");
    await result(first);
    assert.equal(await result(unique(echo, "free")), "free");
  });

  test("debouncing runs only the last call", async () => {
    const debouncer = new Debouncer({ workflow: echo });
    const first = await debouncer.debounce("key", 600_000, "first");
    const last = await debouncer.debounce("key", POLL_MS, "last");
    assert.deepEqual([await result(first), await result(last)], ["last", "last"]);
    assert.deepEqual(executed, ["last"]);
  });

  test("messages arrive and an event reports them", async () => {
    const { workflowID } = await start(receiver, {}, 3);
    for (const message of [0, 1, 2]) {
      await DBOS.send(workflowID, message, "topic");
      // The order of messages with the same millisecond stamp is not defined.
      await pause(2);
    }
    assert.deepEqual(await DBOS.getEvent(workflowID, "received"), [0, 1, 2]);
    await assert.rejects(DBOS.send("nobody", "hello"), errors.DBOSNonExistentWorkflowError);
  });

  test("SQL enqueues a workflow and sends it a message", async () => {
    const call = "dbos.enqueue_workflow('receiver', 'plain', positional_args => ARRAY['1'::json])";
    const [{ id }] = await query(`SELECT ${call} AS id`);
    await waitUntil(async () => (await stepNames(id)).includes("DBOS.sleep"));
    await query(`SELECT dbos.send_message($1, '"hello"', 'topic')`, [id]);
    assert.deepEqual(await result(DBOS.retrieveWorkflow(id)), ["hello"]);
  });

  test("a stream is read in order until it is closed", async () => {
    const { workflowID } = await start(producer, {});
    const values = [];
    for await (const value of DBOS.readStream(workflowID, "numbers")) values.push(value);
    assert.deepEqual(values, [0, 1, 2]);
  });

  test("a sleep is recorded", async () => {
    const started = Date.now();
    await result(start(sleeper, { workflowID: "sleeper" }, 200));
    assert.ok(Date.now() - started >= 190);
    assert.deepEqual(await stepNames("sleeper"), ["DBOS.sleep"]);
  });

  test("a schedule starts its workflow", async () => {
    const schedule = { scheduleName: "tick", schedule: "* * * * * *", context: "context" };
    await DBOS.createSchedule({ ...schedule, workflowFn: scheduled });
    const runs = () => DBOS.listWorkflows({ workflowName: "scheduled", status: "SUCCESS" });
    await waitUntil(async () => (await runs()).length);
    await DBOS.deleteSchedule("tick");
    assert.equal((await runs())[0].output, "context");
  });

  test("a timeout cancels its workflow", async () => {
    const handle = await start(endless, { timeoutMS: 100 });
    await assert.rejects(result(handle), /cancelled/i);
    assert.equal(await status(handle), "CANCELLED");
  });

  test("a cancelled workflow is resumed", async () => {
    const handle = await enqueue("plain", { delaySeconds: 600 }, echo, "resumed");
    await DBOS.cancelWorkflow(handle.workflowID);
    assert.equal(await status(handle), "CANCELLED");
    assert.equal(await result(DBOS.resumeWorkflow(handle.workflowID)), "resumed");
  });

  test("a fork repeats only the later steps", async () => {
    await result(start(twoSteps, { workflowID: "original" }));
    assert.equal(await result(DBOS.forkWorkflow("original", 1)), "ab");
    assert.deepEqual(executed, ["a", "b", "b"]);
  });

  test("a workflow of another version stays in its queue", async () => {
    const latest = await DBOS.getLatestApplicationVersion();
    assert.equal(latest.versionName, DBOS.applicationVersion);
    const other = await enqueue("plain", { applicationVersion: "other" }, echo, "other");
    await result(enqueue("plain", {}, echo, "own"));
    assert.equal(await status(other), "ENQUEUED");
  });

  test("a patch is recorded", async () => {
    assert.equal(await result(start(patched, { workflowID: "patched" })), true);
    assert.deepEqual(await stepNames("patched"), ["DBOS.patch-change", "record"]);
  });
});
