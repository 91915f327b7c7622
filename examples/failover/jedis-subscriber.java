// A subscriber for jedis-sentinel.java. It listens until its thread is interrupted. A handler that catches an
// `InterruptedException` must therefore interrupt its thread again.
//
// It has a client of its own, because Jedis 8 can return a subscribed connection to the pool, as after an interrupt.
// Commands that shared that pool would get the wrong replies.
//
// `blockingSocketTimeoutMillis` ends a silent subscription, so a subscriber repeats its SUBSCRIBE as a heartbeat, and
// starts over after an error. Do not use `pubsub.ping()`: if the reply comes quickly, Jedis 8 throws.

static void listen(Supplier<UnifiedJedis> connect, String channel, Consumer<String> handle) {
  UnifiedJedis redis = null;
  try (var timer = Executors.newSingleThreadScheduledExecutor()) {
    while (!Thread.currentThread().isInterrupted()) {
      var pubsub = new JedisPubSub() {
        @Override public void onMessage(String from, String message) {
          try { handle.accept(message); } catch (Throwable error) { error.printStackTrace(); }
        }
      };
      Runnable beat = () -> { if (pubsub.isSubscribed()) pubsub.subscribe(channel); };
      var heartbeat = timer.scheduleAtFixedRate(beat, 1, 1, TimeUnit.SECONDS);
      try {
        if (redis == null) redis = connect.get();
        redis.subscribe(pubsub, channel);
      } catch (JedisException _) {
        LockSupport.parkNanos(100_000_000);
      } finally {
        heartbeat.cancel(false);
      }
    }
  } finally {
    if (redis != null) redis.close();
  }
}
