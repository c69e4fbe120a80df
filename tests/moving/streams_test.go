package moving

import (
	"fmt"
	"strings"
)

// writeStreams runs each command on streams that a log holds, some of them in other forms.
func writeStreams(c conn) {
	c.do("XGROUP", "CREATE", "no events", "g", "$", "MKSTREAM")
	c.do("XGROUP", "CREATE", "events", "g", 0, "MKSTREAM")
	for i := range 260 {
		c.do("XADD", "events", "MAXLEN", "~", 120, "LIMIT", 500, "*", "a", i, fmt.Sprint("b", i%2), "")
	}
	c.do("XADD", "events", "*", "edge", strings.Repeat("c", 16377), "of", strings.Repeat("c", 16379))
	c.do("XTRIM", "events", "MINID", "~", 1, "LIMIT", 5)
	var ids []string
	for _, e := range c.do("XREADGROUP", "GROUP", "g", "a", "COUNT", 5, "STREAMS", "events", ">").Item(0).Item(1).Items {
		ids = append(ids, string(e.Item(0).Text))
	}
	c.do("XREADGROUP", "GROUP", "g", "b", "COUNT", 2, "NOACK", "STREAMS", "events", ">")
	c.do("XACK", "events", "g", ids[0])
	c.do("XCLAIM", "events", "g", "b", 0, ids[1])
	c.do("XDEL", "events", ids[2], ids[3])
	if c.has("function") { // Redis 6 leaves a deleted entry pending
		c.do("XCLAIM", "events", "g", "b", 0, ids[3])
	}
	if c.has("xnack") {
		c.do("XACKDEL", "events", "g", "ACKED", "IDS", 1, ids[4])
		c.do("XDELEX", "events", "DELREF", "IDS", 1, ids[0])
		c.do("XTRIM", "events", "ACKED", "MAXLEN", "~", 5, "LIMIT", 500)
	}
	c.do("XSETID", "events", far)
}

// streamContent returns the entries of a stream, its last ID, and the cursor and the pending entries of each group.
func streamContent(c conn, name string) (list []string) {
	for _, e := range c.do("XRANGE", name, "-", "+").Items {
		list = append(list, string(e.Item(0).Text))
		for _, word := range e.Item(1).Items {
			list = append(list, string(word.Text))
		}
	}
	list = append(list, string(c.do("XINFO", "STREAM", name).Field("last-generated-id").Text))
	for _, g := range c.do("XINFO", "GROUPS", name).Items {
		list = append(list, string(g.Item(1).Text), string(g.Item(7).Text))
		for _, p := range c.do("XPENDING", name, string(g.Item(1).Text), "-", "+", 1000).Items {
			list = append(list, string(p.Item(0).Text), string(p.Item(1).Text))
		}
	}
	return list
}
