"""Makes the calls of redis-py on Bloom filters: filters.py HOST:PORT"""

import sys

import redis

bf = redis.from_url("redis://" + sys.argv[1]).bf()
assert bf.create("redis-py", 0.001, 2, expansion=2)
assert bf.add("redis-py", 1) == 1
assert bf.madd("redis-py", 1, 2, 3) == [0, 1, 1]
assert bf.insert("redis-py", [4], noCreate=True) == [1]
assert bf.insert("redis-py-fixed", [1], capacity=5, error=0.1, noScale=True) == [1]
assert bf.exists("redis-py", 4) == 1
info = bf.info("redis-py")
assert (info.capacity, info.size, info.filterNum, info.insertedNum, info.expansionRate) == (6, 184, 2, 4, 2)
assert bf.info("redis-py-fixed").expansionRate is None
cursor, piece = bf.scandump("redis-py", 0)
while cursor:
    bf.loadchunk("redis-py-copy", cursor, piece)
    cursor, piece = bf.scandump("redis-py", cursor)
assert bf.mexists("redis-py-copy", 1, 4, 5) == [1, 1, 0]
print("passed")
