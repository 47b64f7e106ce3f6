"""Keys and sessions through python3-consul. The argument is the port of a node on loopback."""
import sys
import unittest

import consul

client = consul.Consul(host="127.0.0.1", port=int(sys.argv[1]))
kv, session = client.kv, client.session
check = unittest.TestCase()
equal = check.assertEqual

equal(kv.get("py/bytes")[1], None)
equal(kv.put("py/bytes", b"\x00\xff", cas=0, flags=2**64 - 1), True)
equal(kv.put("py/bytes", "late", cas=0), False)
index, row = kv.get("py/bytes")
equal((row["Value"], row["Flags"], row["ModifyIndex"]), (b"\x00\xff", 2**64 - 1, int(index)))
equal(kv.put("py/deep/empty", None), True)
equal(kv.get("py/bytes", index=index, wait="30ms"), (index, row))
equal([one["Value"] for one in kv.get("py/", recurse=True)[1]], [b"\x00\xff", None])
equal(kv.get("py/", keys=True, separator="/")[1], ["py/bytes", "py/deep/"])
equal(kv.delete("py/bytes", cas=1), False)
equal(kv.delete("py/", recurse=True), True)
equal(kv.get("py/", recurse=True)[1], None)

first = session.create(name="first")
second = session.create(ttl=60, lock_delay=0, behavior="delete")
info = session.info(second)[1]
equal((info["TTL"], info["LockDelay"]), ("60s", 0))
equal(session.renew(second), info)
equal([one["ID"] for one in session.node(info["Node"])[1]], [first, second])
equal([kv.put("py/lock", "", acquire=one) for one in (first, second)], [True, False])
equal([kv.put("py/lock", "", release=one) for one in (second, first)], [False, True])
equal(kv.put("py/lock", "", acquire=second), True)
equal([session.destroy(one) for one in (first, second)], [True, True])
equal((kv.get("py/lock")[1], session.info(second)[1], session.list()[1]), (None, None, []))
check.assertRaises(consul.NotFound, session.renew, second)
check.assertRaisesRegex(consul.ConsulException, "invalid session", kv.put, "py/lock", "", acquire=second)
check.assertRaisesRegex(consul.ConsulException, "Missing node", session.create, node="stranger")
check.assertRaisesRegex(consul.ConsulException, "No path", session.list, dc="elsewhere")
