"""sentinel.py PASSWORD ADDRESS...: answers each line of standard input with a write and the port of the master."""
import sys

import redis.sentinel

addresses = [(a.split(":")[0], int(a.split(":")[1])) for a in sys.argv[2:]]
sentinels = redis.sentinel.Sentinel(addresses, sentinel_kwargs={"password": sys.argv[1], "socket_timeout": 1})
client = sentinels.master_for("mymaster", socket_timeout=1, decode_responses=True)
for _ in sys.stdin:
    try:
        client.incr("redis-py")
        print(client.config_get("port")["port"], flush=True)
    except redis.RedisError:
        print("error", flush=True)
