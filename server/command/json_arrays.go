package command

import "kvstore/cluster/types/document"

// parseList parses at least one value, and joins them by commas.
func (c *jsonCall) parseList(values [][]byte) (list []byte) {
	for _, value := range values {
		must(len(list) <= document.MaxSize, string(document.ErrSize))
		list = c.work.Write(list, []byte(","), c.work.Parse(value))
	}
	return list[1:]
}

// eachArray is each for arrays, with their lengths.
func (c *jsonCall) eachArray(reply func(n document.Node, length int)) {
	c.each(c.matches(), document.Array, func(n document.Node) { reply(n, c.work.Len(c.work.Value(n))) })
}

// fromStart converts an index that counts from the end.
func fromStart(index, length int) int {
	if index < 0 {
		return index + length
	}
	return index
}

// nearest is fromStart for the item that is nearest to an index.
func nearest(index, length int) int { return min(max(fromStart(index, length), 0), length-1) }

func runJSONArrAppend(c *jsonCall) {
	c.usePath(c.Args[2])
	list := c.parseList(c.Args[3:])
	c.eachArray(func(n document.Node, length int) {
		c.edit(c.work.Append(n, list))
		c.number(length + len(c.Args) - 3)
	})
}

func runJSONArrInsert(c *jsonCall) {
	c.usePath(c.Args[2])
	index, list := c.index(3, 0), c.parseList(c.Args[4:])
	c.eachArray(func(n document.Node, length int) {
		must(index >= -length && index <= length, "index out of bounds")
		c.edit(c.work.Insert(n, fromStart(index, length), list))
		c.number(length + len(c.Args) - 4)
	})
}

func runJSONArrPop(c *jsonCall) {
	at, format := 2, formatStrings
	if f, found := formatAt(c.Args[at:]); found {
		c.checkFormat(f, formatString)
		at, format = at+2, f
	}
	c.optionalPath(at, 1)
	must(format == formatStrings || !c.path.Dotted, "a dotted path takes only FORMAT STRINGS")
	index := c.index(at+1, -1)
	c.eachArray(func(n document.Node, length int) {
		if item, exists := c.work.Item(n, nearest(index, length)); exists {
			c.edit(document.Remove(item, item))
			c.replyAs(format, c.work.Value(item), document.Layout{})
		} else {
			c.null()
		}
	})
}

func runJSONArrTrim(c *jsonCall) {
	c.usePath(c.Args[2])
	start, stop := c.index(3, 0), c.index(4, 0)
	c.eachArray(func(n document.Node, length int) {
		from, kept := indexRange(start, nearest(stop, length), length) // unlike in LTRIM, a stop before the first item keeps it
		for _, gone := range [...][2]int{{0, from}, {from + kept, length}} {
			if gone[0] < gone[1] {
				first, _ := c.work.Item(n, gone[0])
				last, _ := c.work.Item(n, gone[1]-1)
				c.edit(document.Remove(first, last))
			}
		}
		c.number(kept)
	})
}

// runJSONArrIndex tells 3 from 3.0. The range excludes its end, for which 0 means none.
func runJSONArrIndex(c *jsonCall) {
	c.optionalPath(2, 3)
	wanted, start, stop := c.work.Parse(c.Args[3]), c.index(4, 0), c.index(5, 0)
	c.describe(document.Array, func(array []byte) {
		length, i := c.work.Len(array), 0
		for _, item := range c.work.Members(array) {
			isInRange := i >= min(fromStart(start, length), length-1) && (stop == 0 || i < fromStart(stop, length))
			if isInRange && document.KindOf(item) == document.KindOf(wanted) && c.work.Equal(item, wanted) {
				c.number(i)
				return
			}
			i++
		}
		c.number(-1)
	})
}
