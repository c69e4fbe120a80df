package command

import (
	"fmt"
	"sync/atomic"

	"github.com/tidwall/redcon"

	"kvstore/cluster/types/bloom"
	"kvstore/cluster/vclock"
	"kvstore/resp"
)

const typeBloom = vclock.TypeBloom

const textNoFilter = "ERR not found"

// FilterDefaults has the options of a new filter that its command leaves open. They are those of the node that runs the
// operation, because replicas get its result. The zero value has bloom.Defaults. Any goroutine may use it.
type FilterDefaults struct{ options atomic.Pointer[bloom.Options] }

// Set replaces the options, which must be within the bounds of package bloom.
func (d *FilterDefaults) Set(capacity int, rate float64, expansion int) {
	d.options.Store(&bloom.Options{Capacity: capacity, Rate: rate, Growth: bloom.Growth{Expansion: expansion}})
}

func (d *FilterDefaults) get() bloom.Options {
	if o := d.options.Load(); o != nil {
		return *o
	}
	return bloom.Defaults()
}

func bloomCommands(defaults *FilterDefaults) []*Command {
	f := familyOf(typeBloom)
	declare := func(synopsis string, flags Flags, use KeyUse, run func(filterCall), summary string) *Command {
		c := f.op(synopsis, modulesSince, flags, use, func(c elementCall) { run(filterCall{c, defaults}) }, summary)
		c.Name = "bf." + c.Name
		c.Op.Name = c.Name
		return c.costing("O(log N) for each hash of each item, in each layer")
	}
	const ofLayers, ofPiece = "O(log N) for each layer", "O(N) in the piece of the value"
	return []*Command{
		declare("reserve key error-rate capacity [EXPANSION expansion] [NONSCALING]", fastGrows, keyInserted, runBFReserve,
			"Creates an empty filter. It takes space as items arrive.").costing("O(1)"),
		declare("add key item", grows, keyInserted, runBFAdd, "Adds an item, and returns whether it is new. A new filter has the settings of the section `bloom`."),
		declare("madd key item ...", grows, keyInserted, runBFMAdd, "Is `BF.ADD` for several items."),
		declare("insert key [CAPACITY capacity] [ERROR error-rate] [EXPANSION expansion] [NOCREATE] [NONSCALING] ITEMS item ...", grows, keyInserted, runBFInsert,
			"Is `BF.MADD` with options for a new filter."),
		declare("exists key item", fastRead, keyRead, runBFExists, "Returns whether an item may have been added."),
		declare("mexists key item ...", fastRead, keyRead, runBFMExists, "Is `BF.EXISTS` for several items."),
		declare("info key [CAPACITY|SIZE|FILTERS|ITEMS|EXPANSION]", fastRead, keyRead, runBFInfo, "Describes a filter. Its size is the one that it has in Redis.").costing(ofLayers),
		declare("card key", fastRead, keyRead, runBFCard, "Returns how many items were new when they were added.").costing(ofLayers),
		declare("scandump key iterator", fastRead, keyRead, runBFScanDump, "Returns the next iterator and piece of a filter. It begins and ends with the iterator 0.").costing(ofPiece),
		declare("loadchunk key iterator data", grows, keyUpdated, runBFLoadChunk, "Takes a reply of `BF.SCANDUMP` of kvstore or Redis. The first one creates the filter.").costing(ofPiece),
	}
}

// filterCall is a call of a command on a Bloom filter. The texts of its errors are those of Redis.
type filterCall struct {
	elementCall
	defaults *FilterDefaults
}

// filter is open for a filter.
func (c filterCall) filter() *bloom.Filter {
	if col := c.open(); col != nil {
		return bloom.Open(col)
	}
	return nil
}

// orNew is filter for a command that creates a missing key with some options.
func (c filterCall) orNew(o bloom.Options) *bloom.Filter {
	if f := c.filter(); f != nil && (c.Exists || c.succeeds(f.Reserve(o))) {
		return f
	}
	return nil
}

// existing is filter for a key that must exist.
func (c filterCall) existing() *bloom.Filter {
	c.require(c.Exists, textNoFilter)
	return c.filter()
}

func (c filterCall) succeeds(err error) bool {
	return err == nil || c.require(false, "ERR "+err.Error())
}

// between parses an integer. malformed and outside are the errors.
func (c filterCall) between(arg []byte, least, most int64, malformed, outside string) int {
	n, ok := resp.ParseInt64(arg)
	c.require(ok, malformed)
	c.require(least <= n && n <= most, outside)
	return int(n)
}

func (c filterCall) rate(arg []byte, malformed, outside string) float64 {
	rate := c.float(arg, malformed)
	c.require(0 < rate && rate < 1, outside)
	return rate
}

var (
	textCapacityRange  = fmt.Sprintf("ERR capacity must be in the range [1, %d]", bloom.MaxCapacity)
	textExpansionRange = fmt.Sprintf("ERR expansion must be in the range [0, %d]", bloom.MaxExpansion)
)

func runBFReserve(c filterCall) {
	c.arity(len(c.Args) <= 7, "bf.reserve")
	o, expands := c.defaults.get(), false
	o.Rate = c.rate(c.Args[2], "ERR bad error rate", "ERR error rate must be in the range (0.000000, 1.000000)")
	o.Capacity = c.between(c.Args[3], 1, bloom.MaxCapacity, "ERR bad capacity", textCapacityRange)
	for args := c.Args[4:]; len(args) > 0; args = args[1:] {
		if equalFold(args[0], "nonscaling") {
			o.IsFixed = true
		} else if c.syntax(equalFold(args[0], "expansion")) && c.require(len(args) > 1, "ERR no expansion") {
			args = args[1:]
			o.Expansion = c.between(args[0], 0, bloom.MaxExpansion, "ERR bad expansion", textExpansionRange)
			expands = o.Expansion > 0
		}
	}
	c.require(!expands || !o.IsFixed, "Nonscaling filters cannot expand")
	if f := c.filter(); f != nil && c.require(!c.Exists, "ERR item exists") && c.succeeds(f.Reserve(o)) {
		f.Save()
		c.ok()
		c.notify("bf.reserve")
	}
}

func runBFAdd(c filterCall) {
	if f := c.orNew(c.defaults.get()); f != nil {
		c.add(f, c.Args[2:])
	}
}

func runBFMAdd(c filterCall) {
	if f := c.orNew(c.defaults.get()); f != nil {
		c.addAll(f, c.Args[2:])
	}
}

func runBFInsert(c filterCall) {
	o, mayCreate, args := c.defaults.get(), true, c.Args[2:]
	for ; len(args) > 1 && !equalFold(args[0], "items"); args = args[1:] {
		switch option, value := args[0], args[1]; {
		case equalFold(option, "nocreate"):
			mayCreate = false
		case equalFold(option, "nonscaling"):
			o.IsFixed = true
		case equalFold(option, "capacity"):
			o.Capacity, args = c.between(value, 1, bloom.MaxCapacity, "Bad capacity", "Bad capacity"), args[1:]
		case equalFold(option, "expansion"):
			o.Expansion, args = c.between(value, 0, bloom.MaxExpansion, "Bad expansion", "Bad expansion"), args[1:]
		case c.require(equalFold(option, "error"), "ERR Unknown argument received"): // a Checker needs the code
			o.Rate, args = c.rate(value, "Bad error rate", "Bad error rate"), args[1:]
		}
	}
	c.arity(len(args) > 1, "bf.insert")
	c.require(c.Exists || mayCreate, textNoFilter)
	if f := c.orNew(o); f != nil {
		c.addAll(f, args[1:])
	}
}

// add replies for each item up to the first error, and returns the number of replies.
func (c filterCall) add(f *bloom.Filter, items [][]byte) (replies int) {
	hasAdded := false
	for _, item := range items {
		isNew, err := f.Add(item)
		if replies++; err != nil {
			c.Out = AppendError(c.Out, err)
			break
		}
		c.Out, hasAdded = resp.AppendBool(c.Out, c.Proto, isNew), hasAdded || isNew
	}
	if f.Save(); hasAdded {
		c.notify("bf.add")
	}
	return replies
}

// addAll is add with an array as its reply.
func (c filterCall) addAll(f *bloom.Filter, items [][]byte) {
	c.array(len(items))
	first := len(c.Out)
	if n := c.add(f, items); n < len(items) {
		c.Out = append(redcon.AppendArray(nil, n), c.Out[first:]...)
	}
}

// runBFExists takes a key of another type for an empty filter, as Redis does.
func runBFExists(c filterCall) {
	var f *bloom.Filter
	if c.Type() == typeBloom {
		f = bloom.Open(c.Collection(typeBloom))
	}
	for _, item := range c.Args[2:] {
		c.Out = resp.AppendBool(c.Out, c.Proto, f != nil && f.Has(item))
	}
}

func runBFMExists(c filterCall) {
	c.array(len(c.Args) - 2)
	runBFExists(c)
}

func runBFCard(c filterCall) {
	if f := c.filter(); f != nil {
		c.number(f.Header().Total().Items)
	}
}

func runBFInfo(c filterCall) {
	const ofFilter, ofLayer = 32, 64 // bytes that Redis counts beside the bits
	const none = -1
	c.arity(len(c.Args) <= 3, "bf.info")
	f := c.existing()
	if f == nil {
		return
	}
	h := f.Header()
	if h.IsFixed() {
		h.Expansion = none
	}
	names := []string{"Capacity", "Size", "Number of filters", "Number of items inserted", "Expansion rate"}
	values := []int{h.Total().Capacity, ofFilter + ofLayer*len(h.Layers) + h.Total().Bytes, len(h.Layers), h.Total().Items, h.Expansion}
	if len(c.Args) == 3 {
		i := keywordIndex(c.Args[2], "capacity", "size", "filters", "items", "expansion")
		if !c.require(i >= 0, "Invalid information value") {
			return
		}
		names, values = names[i:i+1], values[i:i+1]
	}
	isNamed := len(values) > 1 || c.Proto >= 3
	if isNamed {
		c.Out = resp.AppendMapHeader(c.Out, c.Proto, len(values))
	} else {
		c.array(1)
	}
	for i, value := range values {
		if isNamed {
			c.Out = redcon.AppendString(c.Out, names[i])
		}
		if value == none {
			c.null()
		} else {
			c.number(value)
		}
	}
}
