"""RQ: enqueues 2,000 jobs in one transaction, runs some, of which a few fail, and deletes the others with one script."""

import sys

from redis import Redis
from rq import Queue, SimpleWorker
from rq.job import Job

JOBS = 2000
JOBS_RUN = 200

redis = Redis(host="127.0.0.1", port=int(sys.argv[1]), socket_timeout=int(sys.argv[2]))
queue = Queue("reports", connection=redis)
ids = [f"report-{number}" for number in range(JOBS)]
print(f"result started with {queue.count} jobs")

# Every fiftieth job divides by zero.
queue.enqueue_many(
    [Queue.prepare_data("operator.floordiv", (1000, number % 50), job_id=ids[number]) for number in range(JOBS)]
)
print(f"result enqueued {queue.count}, in order: {queue.job_ids == ids}")

SimpleWorker([queue], connection=redis).work(burst=True, max_jobs=JOBS_RUN, logging_level="CRITICAL")
total = sum(job.return_value() or 0 for job in Job.fetch_many(ids[:JOBS_RUN], connection=redis))
print(f"result finished {queue.finished_job_registry.count} with the sum {total}, failed {queue.failed_job_registry.count}")

for job_id in queue.failed_job_registry.get_job_ids():
    queue.failed_job_registry.requeue(job_id)
print(f"result emptied {queue.empty()}")

stored = [job for job in Job.fetch_many(ids, connection=redis) if job is not None]
print(f"result {queue.count} queued, {len(stored)} stored")
