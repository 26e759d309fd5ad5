"""Drives redis-py. Arguments: single or cluster, host, port."""
import sys

import redis

mode, host, port = sys.argv[1:]
cluster = mode == "cluster"
r = (redis.RedisCluster if cluster else redis.Redis)(host=host, port=int(port))


def same(got, want):
    assert got == want, f"{got!r}, want {want!r}"


# The default pipeline is a transaction, except in a cluster.
p = r.pipeline()
for i in range(100):
    p.setex(f"py{i}", 1000, i).incr(f"py{i}")
same(p.execute()[1::2], list(range(1, 101)))

if cluster:  # transactions go through the connection of the key's node
    r = r.get_redis_connection(r.get_node_from_key("py0"))
seen = []


def double(p):
    seen.append(int(p.get("py0")))
    if len(seen) == 1:
        r.set("py0", 21)
    p.multi()
    p.set("py0", 2 * seen[-1]).get("py0")


same(r.transaction(double, "py0"), [True, b"42"])
same(seen, [1, 21])
same(r.info()["db0"]["expires"] > 0, True)
same(r.client_info()["multi"], -1)
same(str(r.client_id()) in [c["id"] for c in r.client_list()], True)
same(r.command()["get"]["arity"], 2)
same(len(r.time()), 2)
print("ok")
