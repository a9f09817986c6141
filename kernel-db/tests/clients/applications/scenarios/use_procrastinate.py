"""Procrastinate runs jobs with priorities, locks and retries, on its schema and its migrations."""

import asyncio
from pathlib import Path
from unittest import TestCase

import procrastinate
from support import URL, equal, query, run

app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=URL))
done = []


@app.task(name="note")
async def note(text):
    done.append(text)


@app.task(name="fail", retry=2)
async def fail():
    done.append("attempt")
    raise ValueError("this job always fails")


async def work(**options):
    done.clear()
    while query("SELECT id FROM procrastinate_jobs WHERE status = 'todo'"):
        await app.run_worker_async(wait=False, **options)
    return done


async def run_jobs():
    await note.configure(queueing_lock="once").defer_async(text="low")
    with TestCase().assertRaises(procrastinate.exceptions.AlreadyEnqueued):
        await note.configure(queueing_lock="once").defer_async(text="twice")
    await note.configure(priority=5).defer_async(text='a "high", (odd) one')
    assert await app.job_manager.cancel_job_by_id_async(await note.defer_async(text="cancelled"))
    equal(await work(), ['a "high", (odd) one', "low"])

    await note.configure(lock="serial").batch_defer_async(*({"text": n} for n in range(10)))
    equal(await work(concurrency=4), list(range(10)))
    await fail.defer_async()
    equal(await work(), ["attempt"] * 3)

    [queue] = await app.job_manager.list_queues_async()
    equal([queue[status] for status in ["succeeded", "failed", "cancelled"]], [12, 1, 1])
    equal(list(await app.job_manager.get_stalled_jobs()), [])
    equal(query("SELECT count(*) FROM procrastinate_events WHERE type = 'started'"), ["15"])
    await app.job_manager.delete_old_jobs(nb_hours=0, include_cancelled=True)
    equal([job.task_name for job in await app.job_manager.list_jobs_async()], ["fail"])


async def main():
    async with app.open_async():
        await app.schema_manager.apply_schema_async()
        await run_jobs()
    query("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    migrations = sorted(Path(app.schema_manager.get_migrations_path()).glob("*.sql"))
    run("psql", "-Xq", "-v", "ON_ERROR_STOP=1", URL, *(f"--file={path}" for path in migrations))
    async with app.open_async():
        await run_jobs()


asyncio.run(main())
