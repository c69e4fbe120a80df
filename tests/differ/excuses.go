package main

import (
	"slices"
	"strings"

	"kvstore/server/command"
)

// excuse is a difference from Redis that docs/use/guarantees.md states. Its value is the beginning of its row.
type excuse string

// The excuses. No other difference is tolerated.
const (
	listingsSeeWrites excuse = "`SCAN`, `DBSIZE` and keyspace events are not linearizable"
	countLags         excuse = "`DBSIZE` is wrong until the replicas have caught up"
	flushMeetsFailure excuse = "`FLUSHDB` and `FLUSHALL` [fail](differences.md#flushes) midway"
	oldFunction       excuse = "The node runs the old code of a [function]"
	flushOfOthers     excuse = "`EXEC` replies null after a flush of other keys"
	keysInTurn        excuse = "A blocking command examines its keys"
	flushShowsEarly   excuse = "Plain reads see the flush of a transaction"
	noFlushInScripts  excuse = "Scripts cannot flush"
	watchSeesEffects  excuse = "`WATCH` goes by effects"
	olderVersion      excuse = "Texts of errors, digits of coordinates"
	anyOrder          excuse = "Hashes and sets have another order"
	streamFigures     excuse = "Streams have another `lag`"
	noCachedCount     excuse = "`PFCOUNT` stores no count"
	ownClientsLose    excuse = "Its own clients lose their connections"
	othersTimeOut     excuse = "Clients of other nodes get `TIMEOUT`"
	longReplyEnds     excuse = "A long reply ends with a closed connection"
	collectionLags    excuse = "A large collection gives `NOQUORUM`"
	sideWithoutQuorum excuse = "Requests get `NOQUORUM`, and write nothing"
	messagesGetLost   excuse = "Its last [Pub/Sub messages and keyspace events]"
	modesMix          excuse = "A client uses a [strict key]"
)

var excuses = []excuse{
	listingsSeeWrites, countLags, flushMeetsFailure, oldFunction, flushOfOthers, keysInTurn, flushShowsEarly,
	noFlushInScripts, watchSeesEffects, olderVersion, anyOrder, streamFigures, noCachedCount, ownClientsLose,
	othersTimeOut, longReplyEnds, collectionLags, sideWithoutQuorum, messagesGetLost, modesMix,
}

// excusedOptions are never drawn, because their results differ.
var excusedOptions = map[string]excuse{"~": streamFigures}

func isExcusedOption(token string) bool { return excusedOptions[token] != "" }

// waitsForSeveral reports whether keysInTurn holds for a call outside a transaction.
func waitsForSeveral(args []string) bool {
	isPop := strings.Contains(args[0], "POP") && args[0] != "BRPOPLPUSH" && hasFlag(args, command.Blocking)
	return (isPop || slices.Contains(args, "BLOCK")) && len(keysOf(args)) > 1
}

// looselyWatched has the commands for which watchSeesEffects holds.
var looselyWatched = strings.Fields(`XSETID XGROUP XACK XNACK XACKDEL XDELEX XCLAIM XAUTOCLAIM XREADGROUP LTRIM BF.ADD BF.MADD BF.INSERT`)

// isLooselyWatched also covers a value that is written with a past deadline.
func isLooselyWatched(args []string) bool {
	at := max(slices.Index(args, "EXAT"), slices.Index(args, "PXAT"))
	return slices.Contains(looselyWatched, args[0]) || at > 0 && args[at+1] == pastTime
}

func (s step) flushes() bool { return s.has("FLUSHDB", "FLUSHALL") }

// spoiltByFlush returns the requests for whose replies flushMeetsFailure holds. They use a key that was written during
// a flush which a fault has held up, or they list such a key.
func (p *play) spoiltByFlush() map[*request]bool {
	spoilt := map[*request]bool{}
	for _, flush := range p.requests {
		wasPrompt := !flush.isUnknown() && flush.Return-flush.Call < 2*catchUp
		if !flush.flushes() || !flush.meetsFault || wasPrompt {
			continue
		}
		var keys []string
		for range 1 + len(keyNames()) { // a write can spoil further keys
			for _, q := range p.requests {
				own := keysOf(q.calls...)
				for _, watch := range q.watches {
					own = append(own, keysOf(watch.calls...)...)
				}
				uses := len(keys) > 0 && q.has("KEYS", "SCAN") || slices.ContainsFunc(own, func(k string) bool { return slices.Contains(keys, k) })
				if uses && (q.Return >= flush.Call || q.isUnknown()) {
					spoilt[q] = true
				}
				if slices.ContainsFunc(q.calls, isWrite) && (spoilt[q] || flush.overlaps(q, q) || q.overlaps(flush, flush)) {
					keys = append(keys, own...)
				}
			}
		}
	}
	return spoilt
}

// overlaps reports whether a request may take effect between two others, or during them.
func (r *request) overlaps(first, last *request) bool {
	return r.Call <= last.Return && (r.Return >= first.Call || r.isUnknown())
}

// listsBesideWrites reports whether other requests can change what a request lists; see listingsSeeWrites.
func (r *request) listsBesideWrites(all []*request) bool {
	return slices.ContainsFunc(all, func(o *request) bool { return o != r && !onlyRead(o.calls) && o.overlaps(r, r) })
}

// watchesLoosely reports whether a request is an EXEC for which Redis and kvstore may disagree on what a change is.
func (r *request) watchesLoosely(all []*request) bool {
	for _, watch := range r.watches {
		for _, o := range all {
			for _, args := range o.calls {
				isWatched := slices.ContainsFunc(keysOf(args), func(k string) bool { return slices.Contains(watch.calls[0], k) })
				if o != r && o.overlaps(watch, r) && isLooselyWatched(args) && isWatched {
					return true
				}
			}
		}
	}
	return false
}
