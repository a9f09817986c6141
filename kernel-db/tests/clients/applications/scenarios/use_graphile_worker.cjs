// Graphile Worker migrates, and runs jobs with priorities, keys, a serial queue and a retry.

const { deepStrictEqual: equal } = require("node:assert");
const { makeWorkerUtils, run, runOnce } = require("graphile-worker");
const { Pool } = require("pg");

const done = [];
const taskList = {
  note: ({ text }) => void done.push(text),
  flaky: (_, { job }) => {
    if (job.attempts === 1) throw new Error("the first attempt fails");
    done.push("retried");
  },
};
const pgPool = new Pool({ connectionString: process.env.DATABASE_URL });
const options = { pgPool, taskList };
const query = async (sql) => (await pgPool.query(sql)).rows;

// runOnce may return before the end of a job is stored, and so before its queue is free.
async function work(concurrency = 1) {
  const pending =
    "SELECT FROM graphile_worker.jobs WHERE attempts < max_attempts OR locked_at IS NOT NULL";
  while ((await query(pending)).length > 0) await runOnce({ ...options, concurrency });
  return done.splice(0);
}

async function main() {
  const utils = await makeWorkerUtils(options);
  await utils.migrate();
  await utils.addJob("note", { text: "replaced" }, { jobKey: "key" });
  await utils.addJob("note", { text: "late" }, { jobKey: "key", priority: 5, flags: ["slow"] });
  await utils.addJob("note", { text: "removed" }, { jobKey: "other" });
  await query("SELECT graphile_worker.remove_job('other')");
  await query(`SELECT graphile_worker.add_job('note', '{"text": "early"}', priority := 1)`);
  equal(await work(), ["early", "late"]);

  const numbers = [...Array(10).keys()];
  await utils.addJobs(
    numbers.map((n) => ({
      identifier: "note",
      payload: { text: n },
      priority: n,
      queueName: "serial",
    })),
  );
  equal((await work(4)).sort(), numbers);

  const { id } = await utils.addJob("flaky", {}, { maxAttempts: 1 });
  equal(await work(), []);
  const failure = "SELECT attempts, last_error FROM graphile_worker.jobs";
  equal(await query(failure), [{ attempts: 1, last_error: "the first attempt fails" }]);
  await utils.rescheduleJobs([id], { runAt: new Date(0), maxAttempts: 2 });
  equal(await work(), ["retried"]);

  const runner = await run({ ...options, crontab: "0 0 29 2 * flaky" });
  const completed = new Promise((resolve) => runner.events.once("job:complete", resolve));
  await utils.addJob("note", { text: "live" });
  await completed;
  await runner.stop();
  equal(await work(), ["live"]);
  await utils.cleanup({
    tasks: ["GC_JOB_QUEUES", "GC_TASK_IDENTIFIERS", "DELETE_PERMAFAILED_JOBS"],
  });
  equal(await query("SELECT id FROM graphile_worker.jobs"), []);
  await utils.release();
  await pgPool.end();
}

main();
