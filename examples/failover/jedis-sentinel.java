// Jedis with Sentinel. Put these statements in a method, and subscribe with jedis-subscriber.java.
//
// Create the trust store with `keytool -importcert -noprompt -file ca.crt -keystore ca.p12 -storepass changeit`.

var tls = SslOptions.builder().truststore(new File("ca.p12"), "changeit".toCharArray()).build();
Supplier<UnifiedJedis> connect = () -> RedisSentinelClient.builder()
    .masterName("mymaster")
    .sentinels(Set.of(new HostAndPort("10.0.0.1", 26379), new HostAndPort("10.0.0.2", 26379), new HostAndPort("10.0.0.3", 26379)))
    .sentinelClientConfig(DefaultJedisClientConfig.builder().sslOptions(tls).timeoutMillis(1000).build())
    .clientConfig(DefaultJedisClientConfig.builder().sslOptions(tls).user("app").password(System.getenv("REDIS_PASSWORD"))
        .timeoutMillis(3000).blockingSocketTimeoutMillis(3000).build())
    .build();
var redis = connect.get();
