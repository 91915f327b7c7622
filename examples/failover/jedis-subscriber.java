// A subscriber for jedis-sentinel.java.
//
// `blockingSocketTimeoutMillis` ends a silent subscription, so a subscriber repeats its SUBSCRIBE as a heartbeat, and
// starts over after an error. Do not use `pubsub.ping()`: if the reply comes quickly, Jedis 8 throws, and returns the
// subscribed connection to the pool, where later commands get the wrong replies.

static void listen(UnifiedJedis redis, String channel, Consumer<String> handle) {
  var timer = Executors.newSingleThreadScheduledExecutor();
  while (true) {
    var pubsub = new JedisPubSub() {
      @Override public void onMessage(String from, String message) {
        // Whatever the handler throws would also return the subscribed connection to the pool.
        try { handle.accept(message); } catch (Throwable error) { error.printStackTrace(); }
      }
    };
    Runnable beat = () -> { if (pubsub.isSubscribed()) pubsub.subscribe(channel); };
    var heartbeat = timer.scheduleAtFixedRate(beat, 1, 1, TimeUnit.SECONDS);
    try {
      redis.subscribe(pubsub, channel);
    } catch (JedisException _) {
      LockSupport.parkNanos(100_000_000);
    } finally {
      heartbeat.cancel(false);
    }
  }
}
