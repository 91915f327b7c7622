"""Dramatiq: workers run 2,000 messages. Some succeed when they are retried, and some become dead letters."""

import logging
import sys
from collections import Counter

import dramatiq
from dramatiq.brokers.redis import RedisBroker

MESSAGES = 2000

logging.disable(logging.ERROR)
broker, *worker_brokers = [
    RedisBroker(host="127.0.0.1", port=int(port), socket_timeout=int(sys.argv[2])) for port in [sys.argv[1], *sys.argv[3:]]
]
dramatiq.set_broker(broker)
attempts = [0] * MESSAGES


@dramatiq.actor(max_retries=1, min_backoff=10, max_backoff=20)
def deliver(number: int) -> None:
    attempts[number] += 1
    if number % 100 == 0 or (number % 100 == 1 and attempts[number] == 1):
        raise RuntimeError("undeliverable")


print(f"result started with {broker.do_qsize('default')} messages")
for number in range(MESSAGES):
    deliver.send(number)
print(f"result sent {broker.do_qsize('default')}")

workers = [dramatiq.Worker(each, worker_threads=1, worker_timeout=100) for each in worker_brokers]
for worker in workers:
    worker.broker.declare_actor(deliver)
    worker.start()
# `join` reads the queue and its delay queue separately, so it can miss a retry that moves from one to the other.
for _ in range(3):
    broker.join("default")
    for worker in workers:
        worker.join()
print(f"result messages by number of attempts: {sorted(Counter(attempts).items())}")
print(f"result {broker.do_qsize('default')} queued, {broker.client.zcard('dramatiq:default.XQ')} dead")
broker.flush_all()
print(f"result {broker.client.zcard('dramatiq:default.XQ')} dead after a flush")
for worker in workers:
    worker.stop()
