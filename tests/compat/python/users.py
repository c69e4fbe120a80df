"""Makes every ACL call of redis-py. Usage: users.py HOST:PORT"""

import sys

import redis

host, port = sys.argv[1].split(":")
root = redis.Redis(host, int(port), decode_responses=True)


def refused(call, words):
    try:
        call()
    except redis.RedisError as error:
        assert words in str(error), error
    else:
        raise AssertionError("not refused: " + words)


password = root.acl_genpass()
assert len(password) == 64 and len(root.execute_command("ACL GENPASS", 5)) == 2
assert "read" in root.acl_cat() and "get" in root.acl_cat("read") and root.acl_help()
assert root.acl_setuser("app", enabled=True, reset=True, passwords=["+" + password, "+second"], categories=["+read"],
                        commands=["+acl|whoami"], keys=["app:*"], channels=["news"], selectors=[("+set", "%W~log:*")])
user = root.acl_getuser("app")
assert user["enabled"] and len(user["passwords"]) == 2 and user["keys"] == ["~app:*"] and len(user["selectors"]) == 1, user
assert root.acl_users() == ["app", "default"] and len(root.acl_list()) == 2
assert root.acl_dryrun("app", "get", "app:1") == "OK"

app = redis.Redis(host, int(port), username="app", password=password, decode_responses=True)
assert app.acl_whoami() == "app" and app.set("log:1", "x") and root.acl_log_reset()
refused(lambda: app.get("log:1"), "No permissions to access a key")
[entry] = root.acl_log()
assert entry["object"] == "log:1" and entry["client-info"]["user"] == "app", entry
refused(root.acl_save, "ACL file")
refused(root.acl_load, "ACL file")
assert root.acl_deluser("app") == 1 and root.acl_getuser("app") is None
print("passed")
