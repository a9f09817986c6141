"""A Celery worker runs a chain and a chord, with the database as its broker and result backend."""

from celery import Celery, chord
from support import DEADLINE_S, equal, query, server, sqlalchemy_url

url = sqlalchemy_url("psycopg2")
app = Celery(broker=f"sqla+{url}", backend=f"db+{url}")


@app.task(name="divide")
def divide(dividend, divisor):
    return dividend // divisor


@app.task(name="total")
def total(numbers):
    return sum(numbers)


if __name__ == "__main__":
    chained = (divide.s(100, 5) | divide.s(4)).delay()
    equal(chained.state, "PENDING")
    with server("celery", "--app", "use_celery", "worker", "--concurrency", "2"):
        equal(chained.get(DEADLINE_S), 5)
        equal(chord(divide.s(12, n) for n in [1, 2, 3, 4])(total.s()).get(DEADLINE_S), 25)
        failed = divide.delay(1, 0)
        assert isinstance(failed.get(DEADLINE_S, propagate=False), ZeroDivisionError)
    failed.forget()
    equal(query("SELECT DISTINCT status FROM celery_taskmeta"), ["SUCCESS"])
    equal(query("SELECT count(*) FROM kombu_message WHERE visible"), ["0"])
