<?php
// A site that gives REDIS_URL to Symfony's Cache, Lock and Messenger. It connects for each request, as PHP does by default.

use Symfony\Component\Cache\Adapter\RedisAdapter;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\StoreFactory;
use Symfony\Component\Messenger\Bridge\Redis\Transport\Connection;
use Symfony\Component\Messenger\Bridge\Redis\Transport\RedisTransport;
use Symfony\Component\Messenger\Envelope;

foreach (['Cache', 'Lock', 'Messenger', 'Messenger/Bridge/Redis'] as $component) {
    require_once "Symfony/Component/$component/autoload.php";
}

$url = getenv('REDIS_URL');
$id = $_GET['id'] ?? 'none';
$cache = new RedisAdapter(RedisAdapter::createConnection($url));
$lock = (new LockFactory(StoreFactory::createStore($url)))->createLock("lock-$id", ttl: 3600, autoRelease: false);
$queue = new RedisTransport(Connection::fromDsn($url, ['delete_after_ack' => true]));

switch (parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH)) {
    case '/visit':
        $cache->save($cache->getItem($id)->set($id)) || throw new RuntimeException('not cached');
        $lock->acquire() || throw new RuntimeException('not locked');
        $lock->release();
        $lock->acquire() || throw new RuntimeException('not released');
        $queue->send(new Envelope((object) ['id' => $id]));
        break;
    case '/consume':
        while ([$envelope] = $queue->get() ?: null) {
            touch("handled-{$envelope->getMessage()->id}");
            $queue->ack($envelope);
        }
        break;
    case '/check':
        echo json_encode([
            'cached' => $cache->getItem($id)->get(),
            'isLocked' => !$lock->acquire(),
            'isHandled' => file_exists("handled-$id"),
        ]);
}
