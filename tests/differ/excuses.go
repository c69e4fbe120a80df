package main

import (
	"slices"
	"strings"

	"kvstore/server/command"
)

// excuse is a difference from Redis that the manual states. Its value is a quotation from a page of docs/use.
type excuse string

// The excuses. No other difference is tolerated.
const (
	listingsSeeWrites excuse = "`SCAN` and `DBSIZE` see concurrent writes, also in a transaction that only reads"
	countLags         excuse = "`DBSIZE` can be wrong until it has caught up"
	flushMeetsFailure excuse = "They [can fail midway](differences.md#flushes)"
	oldFunction       excuse = "runs the old code until it has the change"
	flushOfOthers     excuse = "A flush of many new keys can make `EXEC` reply null"
	keysInTurn        excuse = "The keys of one command are examined one after another"
	flushShowsEarly   excuse = "Plain reads see the flush of a transaction"
	noFlushInScripts  excuse = "A script cannot call `FLUSHDB` or `FLUSHALL`"
	watchSeesEffects  excuse = "`WATCH` goes by effects"
	olderVersion      excuse = "kvstore follows 7.2 for what that version has"
	anyOrder          excuse = "Hashes and sets have [another order than in Redis]"
	streamFigures     excuse = "Details of [streams](types.md#how-streams-differ-from-redis)"
	noCachedCount     excuse = "neither uses nor stores the count that Redis caches"
	ownClientsLose    excuse = "They lose their connections, and the outcome of their running commands is unknown"
	othersTimeOut     excuse = "They rarely get `TIMEOUT`"
	longReplyEnds     excuse = "A long reply ends with a closed connection"
	collectionLags    excuse = "A large collection gives `NOQUORUM`"
	sideWithoutQuorum excuse = "Its requests get `NOQUORUM`, and write nothing"
	messagesGetLost   excuse = "A node that dies loses some messages and events unnoticed"
	modesMix          excuse = "**Use one mode for each key.**"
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
