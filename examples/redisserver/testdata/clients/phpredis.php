<?php
// Drives php-redis and its session handler. Arguments: single or cluster, host, port.
[, $mode, $host, $port] = $argv;
$cluster = $mode === 'cluster';
set_error_handler(fn($number, $text) => throw new Exception($text));

function same($got, $want) {
    if ($got !== $want) {
        throw new Exception(json_encode($got) . ', want ' . json_encode($want));
    }
}

function connect() {
    global $cluster, $host, $port;
    if ($cluster) {
        return new RedisCluster(null, ["$host:$port"]);
    }
    $r = new Redis();
    $r->connect($host, (int)$port);
    return $r;
}

$r = connect();
for ($i = 0; $i < 10; $i++) {
    same($r->multi()->set("php$i", $i, 1000)->incr("php$i")->exec(), [true, $i + 1]);
}
if (!$cluster) { // RedisCluster has no pipelines
    same($r->pipeline()->get('php0')->get('php1')->exec(), ['1', '2']);
}
$r->watch('php0');
connect()->set('php0', 'other');
$r->multi()->set('php0', 'mine')->exec();
same($r->get('php0'), 'other');

ini_set('session.save_handler', $cluster ? 'rediscluster' : 'redis');
ini_set('session.save_path', $cluster ? "seed[]=$host:$port" : "tcp://$host:$port");
session_start();
$_SESSION['user'] = 'ada';
session_write_close();
$_SESSION = [];
session_start();
same($_SESSION, ['user' => 'ada']);
session_regenerate_id(true);
session_write_close();
$key = ($cluster ? 'PHPREDIS_CLUSTER_SESSION:' : 'PHPREDIS_SESSION:') . session_id();
same($r->ttl($key) > 0, true);
session_start();
session_destroy();
same($r->exists($key), 0);
echo "ok\n";
