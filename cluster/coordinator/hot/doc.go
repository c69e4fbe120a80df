// Package hot finds the keys and partitions that are requested most at present. It samples the
// requests that a node coordinates.
//
// # The structure
//
// Summary is Space-Saving (Metwally, Agrawal, El Abbadi: Efficient Computation of Frequent and
// Top-k Elements in Data Streams, 2005) with weights. It has a fixed number of counters, each
// assigned to a key. A key without a counter takes over the one with the least count, which becomes
// the key's error. So with m counters and a stream of weight W,
//
//	a key's weight lies between count - error and count,
//	no error is more than W/m, and every key heavier than W/m has a counter.
//
// The alternative was HeavyKeeper (Gong and others, 2018), which RedisBloom's TOPK uses. It is more
// accurate for the keys at the end of the list in the same memory, but only by chance: nothing
// bounds the error of a single key. Here hot keys are treated differently, and nodes add up their
// results, and both need a bound. The reported weight of a key, count - error, is a lower bound in
// the sample, and so is the sum over the nodes.
//
// # Sampling
//
// A Tracker has a stream for reads and one for writes. The caller numbers the requests of a stream,
// which it does anyhow, and calls Due for each. That costs one load of a word that seldom changes,
// and a comparison. Of each stride of requests one is sampled, and counts for all of them. The
// choice is random, so that a repeating pipeline or batch does not always hit the same request. The
// stride follows the rate: SamplesPerSecond requests are sampled, or all if there are fewer. A
// sample costs a lock and some hundred nanoseconds, and allocates nothing.
//
//	requests   1 2 3 4 | 5 6 7 8 | 9 10 11 12     stride 4
//	samples        ^           ^   ^              numbers 3, 8, 9: each weighs 4
//
// All counts halve every HalfLife. So a key that was hot a minute ago has faded, and a new hot key
// is found within a second. Rates are counts divided by the time in which they were counted, which
// decays in the same way. So rates are correct from the first second on.
//
// Keys are distinguished by their tokens of 62 bits, and only the first KeyShown bytes of a name
// are kept. So the memory of a Tracker is fixed, however long the keys are.
//
// # Hot keys
//
// Hot reports whether the key of a token is hot among the reads. A key becomes hot at EnterRate
// reads a second and EnterShare of this node's reads, and stays hot until it falls below half of
// either. Hot reads a small immutable table, which each change replaces.
//
// All methods may be called concurrently.
package hot
