package command

import (
	"bytes"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
)

// sortCommands returns SORT and SORT_RO.
func sortCommands() []*Command {
	const options = " key [BY pattern] [LIMIT offset count] [GET pattern] ... [ASC|DESC] [ALPHA]"
	f := elementFamily{kind: op.List, group: GroupGeneric, category: CatSet | CatSortedSet | CatList | CatDangerous}
	keys := []KeySpec{
		keyAt(1, keyRead),
		{Use: keyRead, Find: func([][]byte) int { return 0 }, Note: "The elements name the keys of BY and GET."},
		{Use: keyReplaced, Note: "The last STORE names the destination.", Find: func(args [][]byte) int {
			return parseSort(elementCall{Call: &op.Call{Args: args}}, true).store
		}},
	}
	all := []*Command{
		f.atomic("sort"+options+" [STORE destination]", "1.0.0", grows, keys, runSort, "Returns or stores a list, set or sorted set in order. `ALPHA` compares bytes."),
		f.atomic("sort_ro"+options, "7.0.0", ReadOnly, keys[:2], runSort, "Is `SORT` without `STORE`."),
	}
	for _, c := range all {
		c.OpenKeys, c.Traits, c.WaitOps = true, KeyPatterns, elementOps()
		c.Complexity = "O(N log N) in the number of elements"
	}
	return all
}

type sortOptions struct {
	by                          []byte
	get                         [][]byte
	offset, limit               int
	descending, alpha, unsorted bool
	store                       int // position of the destination, or 0
}

func parseSort(c elementCall, mayStore bool) sortOptions {
	o := sortOptions{limit: -1}
	for i := 2; i < len(c.Args); i++ {
		switch word, left := c.Args[i], len(c.Args)-1-i; {
		case equalFold(word, "asc"), equalFold(word, "desc"):
			o.descending = equalFold(word, "desc")
		case equalFold(word, "alpha"):
			o.alpha = true
		case equalFold(word, "limit") && left > 1:
			o.offset, o.limit = max(c.integer(c.Args[i+1]), 0), c.integer(c.Args[i+2])
			i += 2
		case equalFold(word, "store") && left > 0 && mayStore:
			i++
			o.store = i
		case equalFold(word, "by") && left > 0:
			i++
			o.by, o.unsorted = c.Args[i], o.unsorted || !slices.Contains(c.Args[i], '*')
		case c.syntax(equalFold(word, "get") && left > 0):
			i++
			o.get = append(o.get, c.Args[i])
		}
	}
	return o
}

func runSort(c *keysCall) {
	o := parseSort(c.elementCall, c.cmd.Writes())
	c.streams = o.store == 0 && c.ctx.Tx.program == c.cmd
	if o.get == nil {
		o.get = [][]byte{[]byte("#")}
	}
	values := o.values(c, o.selected(c))
	if o.store != 0 {
		c.store(c.Args[o.store], "sortstore", values)
		return
	}
	c.replyResult(values, func(out []byte, e collection.Element) []byte {
		if e.Value == nil {
			return resp.AppendNull(out, c.Proto)
		}
		return asValue(out, e)
	}, c.array)
}

// maxSortValues bounds the elements times the GET patterns of a SORT that has several.
const maxSortValues = 1 << 24

// selected returns the elements within LIMIT in the requested order, as names.
func (o sortOptions) selected(c *keysCall) result {
	key := c.extent(c.Args[1])
	if !typeOf(key.kind).sortable {
		replyWrongType(c.Call)
	}
	from, to := min(o.offset, key.length), key.length
	if o.limit >= 0 {
		to = from + min(o.limit, to-from)
	}
	c.fits(to-from, key.bytesOf(to-from))
	c.require(len(o.get) == 1 || (to-from)*len(o.get) <= maxSortValues, "ERR SORT has too many elements for so many options")
	if o.unsorted && key.kind == op.Set && (o.store != 0 || c.ctx.Tx.program.RunsScript()) {
		o.unsorted, o.alpha, o.by = false, true, nil // like Redis, which needs a defined order there
	}
	switch {
	case !o.unsorted:
		return within(c.sorted(o.weighed(c, readItems(c, key, 0, key.length)), o.compare, to), from, to)
	case key.kind == op.Set && key.length <= compactNumbers:
		return within(orderedIfFew(readItems(c, key, 0, key.length)), from, to)
	case o.descending:
		return c.sorted(countedDown(readItems(c, key, key.length-to, to-from)), compareScores, allElements)
	}
	return readItems(c, key, from, to-from)
}

// readItems returns n elements in the key's own order, as names.
func readItems(c *keysCall, key extent, from, n int) result {
	return func(yield func(collection.Element) bool) {
		for e := range oneByOne(c.batches(c.Args[1], from, n)) {
			if !typeOf(key.kind).named {
				e.Name = e.Value
			}
			if !yield(collection.Element{Name: e.Name}) {
				return
			}
		}
	}
}

// within returns the items with indexes from from up to, but not including, to.
func within(items result, from, to int) result {
	return func(yield func(collection.Element) bool) {
		i := 0
		for e := range items {
			if i >= to || i >= from && !yield(e) {
				return
			}
			i++
		}
	}
}

// countedDown gives each item a lower score than the one before.
func countedDown(items result) result {
	return func(yield func(collection.Element) bool) {
		score := 0.0
		for e := range items {
			if e.Score, score = score, score-1; !yield(e) {
				return
			}
		}
	}
}

// weighed gives each item its weight: as its value with ALPHA, else as its score.
func (o sortOptions) weighed(c *keysCall, items result) result {
	return oneByOne(func(yield func([]collection.Element) bool) {
		for batch := range inBatches(items) {
			if o.weigh(c, batch); c.failed() || !yield(batch) {
				return
			}
		}
	})
}

// values returns what the GET patterns name for each item.
func (o sortOptions) values(c *keysCall, items result) result {
	return func(yield func(collection.Element) bool) {
		columns := make([][][]byte, len(o.get))
		for batch := range inBatches(items) {
			for i, pattern := range o.get {
				columns[i] = c.lookUp(pattern, batch)
			}
			for i := 0; i < len(batch) && !c.failed(); i++ {
				for _, column := range columns {
					if !yield(collection.Element{Value: column[i]}) {
						return
					}
				}
			}
		}
	}
}

func (o sortOptions) weigh(c *keysCall, items []collection.Element) {
	if o.by == nil && o.alpha {
		return // the names decide
	}
	if o.by == nil {
		o.by = []byte("#")
	}
	for i, weight := range c.lookUp(o.by, items) {
		if o.alpha {
			items[i].Value = weight
		} else if score, inRange, ok := resp.ParseLooseDouble(weight); c.require(ok && inRange, "ERR One or more scores can't be converted into double") {
			items[i].Score = score
		}
	}
}

func (o sortOptions) compare(a, b collection.Element) int {
	if o.descending {
		a, b = b, a
	}
	if order := bytes.Compare(a.Value, b.Value); order != 0 {
		return order
	}
	return compareScores(a, b)
}

// lookUp returns the value that a pattern names for each element, or nil where there is none.
func (c *keysCall) lookUp(pattern []byte, items []collection.Element) [][]byte {
	if c.failed() {
		return nil
	}
	values := make([][]byte, len(items))
	prefix, suffix, isKey := bytes.Cut(pattern, []byte("*"))
	var field [][]byte
	if key, name, _ := bytes.Cut(suffix, []byte("->")); len(name) > 0 {
		suffix, field = key, [][]byte{name}
	}
	for i, e := range items {
		if isKey {
			c.ctx.Tx.addStep(opLookUp, slices.Concat(prefix, e.Name, suffix), field)
		} else if string(pattern) == "#" {
			values[i] = e.Name
		}
	}
	steps, err := c.ctx.Tx.runSteps()
	if c.check(nil, err); err != nil {
		return nil
	}
	for i := range steps {
		if out := steps[i].Out; len(out) > 0 {
			values[i] = bytes.Clone(out[1:])
		}
	}
	return values
}

// opLookUp replies with a plus and a string, or the field of a hash that Args names; else with nothing.
var opLookUp = &op.Op{Name: "sort-lookup", Run: func(c *op.Call) {
	var value []byte
	ok := c.Type() == op.String && len(c.Args) == 0
	if ok {
		value = c.Text()
	} else if c.Type() == op.Hash && len(c.Args) > 0 {
		value, ok = c.Collection(op.Hash).Get(c.Args[0])
	}
	if ok {
		c.Out = append(append(c.Out, '+'), value...)
	}
}}
