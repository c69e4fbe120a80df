package config

import (
	"fmt"
	"strconv"
)

const (
	// ProgramMemory is what a node takes for its code and for the runtime's own data.
	ProgramMemory = 32 * MiB
	// Memtables is how many memtables may be in memory.
	Memtables = 4
	// minRoom is the least memory for requests with which a node works.
	minRoom = 48 * MiB
	// fullBudget is the budget from which the default sizes stay as they are.
	fullBudget = 1 * GiB
)

// MemoryLimit is the memory that a process may use.
type MemoryLimit struct {
	Bytes       ByteSize // 0 if it is unknown
	IsContainer bool     // the process is killed above it
}

// FixedMemory returns the part of server.memory_budget that requests cannot use.
func (c *Config) FixedMemory() ByteSize {
	return ProgramMemory + c.Storage.CacheSize + Memtables*c.Storage.MemtableSize
}

// FitMemory derives server.memory_budget from a limit unless it is set, and fits the sizes into it that are
// not set. It returns an error if too little remains for requests.
func (c *Config) FitMemory(limit MemoryLimit) error {
	budget, origin := &c.Server.MemoryBudget, c.Origin("server.memory_budget")
	isSet := *budget != 0
	refuse := func(problem, allowed string) error {
		return Errors{{Key: "server.memory_budget", Value: strconv.Quote(budget.String()), Origin: origin, Problem: problem, Allowed: allowed}}
	}
	switch {
	case isSet && limit.IsContainer && *budget > limit.Bytes:
		return refuse("more than the limit of the container", fmt.Sprint("up to ", limit.Bytes, "; 0 takes three quarters of that"))
	case !isSet && limit.IsContainer:
		origin = fmt.Sprint("the container's limit of ", limit.Bytes)
	}
	if !isSet {
		if *budget = limit.Bytes / 4 * 3 / MiB * MiB; *budget == 0 {
			*budget = 64 * TiB
		}
	}
	if *budget < fullBudget {
		// The share of the engine rises from an eighth at 160 MiB to a half.
		engine := max((*budget-128*MiB)*4/7, *budget/8)
		c.shrink("storage.cache_size", &c.Storage.CacheSize, engine/2)
		c.shrink("storage.memtable_size", &c.Storage.MemtableSize, engine/2/Memtables)
		c.shrink("script.cache_size", &c.Script.CacheSize, *budget/16)
	}
	isOwn := isSet || limit.IsContainer // otherwise other programs share the memory
	if _, isSized := c.origins["storage.cache_size"]; !isSized && isOwn && *budget > fullBudget {
		spare := *budget - c.FixedMemory() // large memtables that are set must leave as much for requests
		c.Storage.CacheSize = min(*budget/4, c.Storage.CacheSize+max(spare-*budget/4, 0), TiB) / MiB * MiB
	}
	least := c.FixedMemory() + minRoom
	switch {
	case isSet:
	case !limit.IsContainer: // sizes that are set keep their meaning
		*budget = max(*budget, c.FixedMemory()+min(*budget/4, fullBudget), least)
	case least <= limit.Bytes:
		*budget = max(*budget, least)
	}
	if *budget < least {
		return refuse(fmt.Sprintf("too small for storage.cache_size = %v, %d times storage.memtable_size = %v, %v for the program and %v for requests",
			c.Storage.CacheSize, Memtables, c.Storage.MemtableSize, ProgramMemory, minRoom), fmt.Sprint("at least ", least, ", or smaller sizes"))
	}
	return nil
}

// shrink lowers a size that is not set.
func (c *Config) shrink(key string, size *ByteSize, to ByteSize) {
	if _, isSet := c.origins[key]; !isSet {
		*size = min(*size, max(to/MiB, 1)*MiB)
	}
}
