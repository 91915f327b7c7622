"""RQ: enqueues 2,000 jobs in one transaction, runs some, of which a few fail, and deletes the others with one script."""

import multiprocessing
import sys

from redis import Redis
from rq import Queue, SimpleWorker
from rq.job import Job

JOBS = 2000
JOBS_RUN = 200
WORKER_PORTS = sys.argv[3:]


class Worker(SimpleWorker):
    def unsubscribe(self) -> None:
        """Leaves this to the end of the process. RQ's own method may wait a minute for its pub/sub thread, on any server."""


def connect(port: str) -> Redis:
    return Redis(host="127.0.0.1", port=int(port), socket_timeout=int(sys.argv[2]))


def work(port: str) -> None:
    worker = Worker(["reports"], connection=connect(port))
    worker.work(burst=True, max_jobs=JOBS_RUN // len(WORKER_PORTS), logging_level="CRITICAL")


redis = connect(sys.argv[1])
queue = Queue("reports", connection=redis)
ids = [f"report-{number}" for number in range(JOBS)]
print(f"result started with {queue.count} jobs")

# Every fiftieth job divides by zero.
queue.enqueue_many(
    [Queue.prepare_data("operator.floordiv", (1000, number % 50), job_id=ids[number]) for number in range(JOBS)]
)
print(f"result enqueued {queue.count}, in order: {queue.job_ids == ids}")

workers = [multiprocessing.get_context("fork").Process(target=work, args=(port,)) for port in WORKER_PORTS]
for process in workers:
    process.start()
for process in workers:
    process.join()
    assert process.exitcode == 0
total = sum(job.return_value() or 0 for job in Job.fetch_many(ids[:JOBS_RUN], connection=redis))
print(f"result finished {queue.finished_job_registry.count} with the sum {total}, failed {queue.failed_job_registry.count}")

for job_id in queue.failed_job_registry.get_job_ids():
    queue.failed_job_registry.requeue(job_id)
print(f"result emptied {queue.empty()}")

stored = [job for job in Job.fetch_many(ids, connection=redis) if job is not None]
print(f"result {queue.count} queued, {len(stored)} stored")
