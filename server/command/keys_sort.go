package command

import (
	"bytes"
	"cmp"
	"slices"

	"kvstore/cluster/collection"
	"kvstore/cluster/coordinator"
	"kvstore/resp"
)

// sortCommands returns SORT and SORT_RO.
func sortCommands() []*Command {
	const options = " key [BY pattern] [LIMIT offset count] [GET pattern] ... [ASC|DESC] [ALPHA]"
	f := elementFamily{coordinator.List, GroupGeneric, CatSet | CatSortedSet | CatList | CatDangerous}
	keys := []KeySpec{
		keyAt(1, keyRead),
		{Use: keyRead, Find: func([][]byte) int { return 0 }, Note: "The elements name the keys of BY and GET."},
		{Use: keyReplaced, Note: "The last STORE names the destination.", Find: func(args [][]byte) int {
			return parseSort(elementCall{Call: &coordinator.Call{Args: args}}, true).store
		}},
	}
	all := []*Command{
		f.atomic("sort"+options+" [STORE destination]", "1.0.0", grows, keys, runSort, "Returns or stores a list, set or sorted set in order. `ALPHA` compares bytes."),
		f.atomic("sort_ro"+options, "7.0.0", ReadOnly, keys[:2], runSort, "Is `SORT` without `STORE`."),
	}
	for _, c := range all {
		c.OpenKeys, c.WaitOps = true, elementOps()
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
	o := parseSort(c.elementCall, c.name == "sort")
	items := o.selected(c)
	if o.get == nil {
		o.get = [][]byte{[]byte("#")}
	}
	columns := make([][][]byte, len(o.get))
	for i, pattern := range o.get {
		columns[i] = c.lookUp(pattern, items)
	}
	if c.failed() {
		return
	}
	var result []collection.Element
	for i := range items {
		for _, column := range columns {
			result = append(result, collection.Element{Value: column[i]})
		}
	}
	if o.store != 0 {
		c.store(c.Args[o.store], "sortstore", result)
		return
	}
	c.array(len(result))
	for _, e := range result {
		if e.Value == nil {
			c.null()
		} else {
			c.bulk(e.Value)
		}
	}
}

// selected returns the elements within LIMIT in the requested order. Name is the element, Value or Score
// its weight.
func (o sortOptions) selected(c *keysCall) []collection.Element {
	key := c.extent(c.Args[1])
	if key.kind == coordinator.String || key.kind == coordinator.Hash {
		replyWrongType(c.Call)
	}
	from, to := min(o.offset, key.length), key.length
	if o.limit >= 0 {
		to = from + min(o.limit, to-from)
	}
	if o.unsorted && key.kind == coordinator.Set && (o.store != 0 || c.ctx.Tx.program.RunsScript()) {
		o.unsorted, o.alpha, o.by = false, true, nil // like Redis, which needs a defined order there
	}
	var items []collection.Element
	switch {
	case !o.unsorted:
		items = o.first(c, key, to)
	case key.kind == coordinator.Set && key.length <= compactNumbers:
		items = readItems(c, key, 0, key.length)
		orderMembers(items)
	case o.descending:
		items = readItems(c, key, key.length-to, to-from)
		slices.Reverse(items)
		return items
	default:
		return readItems(c, key, from, to-from)
	}
	return items[min(from, len(items)):min(to, len(items))]
}

// readItems returns n elements in the key's own order.
func readItems(c *keysCall, key extent, from, n int) (items []collection.Element) {
	c.fits(n, key.bytesOf(n))
	for batch := range c.batches(c.Args[1], from, n) {
		items = appendItems(items, key.kind, batch)
	}
	return items
}

func appendItems(items []collection.Element, kind coordinator.Type, batch []collection.Element) []collection.Element {
	for _, e := range batch {
		if kind == coordinator.List {
			e.Name = e.Value
		}
		items = append(items, collection.Element{Name: bytes.Clone(e.Name)})
	}
	return items
}

// first returns at least the first n elements by their weights. It holds twice as many and a batch.
func (o sortOptions) first(c *keysCall, key extent, n int) (items []collection.Element) {
	c.fits(n, key.bytesOf(n))
	for batch := range c.batches(c.Args[1], 0, key.length) {
		if len(items) > 2*n {
			slices.SortFunc(items, o.compare)
			items = items[:n]
		}
		items = appendItems(items, key.kind, batch)
		o.weigh(c, items[len(items)-len(batch):])
	}
	slices.SortFunc(items, o.compare)
	return items
}

func (o sortOptions) weigh(c *keysCall, items []collection.Element) {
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
	return cmp.Or(cmp.Compare(a.Score, b.Score), bytes.Compare(a.Value, b.Value), bytes.Compare(a.Name, b.Name))
}

// maxSortValues bounds the elements times the patterns of one SORT.
const maxSortValues = 1 << 24

// lookUp returns the value that a pattern names for each element, or nil where there is none.
func (c *keysCall) lookUp(pattern []byte, items []collection.Element) [][]byte {
	if c.require(len(items)*(len(c.Args)/2) <= maxSortValues, "ERR SORT has too many elements for so many options"); c.failed() {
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
var opLookUp = &coordinator.Op{Name: "sort-lookup", Run: func(c *coordinator.Call) {
	value, ok := c.Value, c.Type() == coordinator.String && len(c.Args) == 0
	if c.Type() == coordinator.Hash && len(c.Args) > 0 {
		value, ok = c.Collection(coordinator.Hash).Get(c.Args[0])
	}
	if ok {
		c.Out = append(append(c.Out, '+'), value...)
	}
}}
