package command

import (
	"bytes"
	"cmp"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/server/geo"
)

// geoForm is the syntax of a search, by the name of its command.
type geoForm string

const (
	geoRadius         geoForm = "georadius"
	geoRadiusByMember geoForm = "georadiusbymember"
	geoSearch         geoForm = "geosearch"
	geoSearchStore    geoForm = "geosearchstore"
)

// hasKeywords reports whether options give the area. Otherwise the first arguments do.
func (f geoForm) hasKeywords() bool { return f == geoSearch || f == geoSearchStore }

// firstOption returns the position of the first option.
func (f geoForm) firstOption() int {
	switch f {
	case geoRadius:
		return 6
	case geoRadiusByMember:
		return 5
	case geoSearchStore:
		return 3
	}
	return 2
}

// destination returns the position of the key that a call stores, or 0. No other option of GEORADIUS can
// have STORE for a valid argument.
func (f geoForm) destination(args [][]byte) (at int) {
	if f == geoSearchStore {
		return 1
	}
	for i := f.firstOption(); i+1 < len(args); i++ {
		if keywordIndex(args[i], "store", "storedist") >= 0 {
			i++
			at = i
		}
	}
	return at
}

// geoQuery is a parsed search.
type geoQuery struct {
	form   geoForm
	stores bool
	col    *collection.Copy

	area                        geo.Area
	unit                        float64 // in metres
	fromMember, fromPoint, size bool    // which options have described the area

	withDistance, withHash, withPosition bool
	storesDistance, takesAny             bool
	order                                int // 1 for ascending distances, -1 for descending ones, else 0
	count                                int // 0 for all
}

// parse opens the key and parses the arguments, in the order in which Redis reports errors.
func (q *geoQuery) parse(c elementCall) (ok bool) {
	if q.col = c.open(); q.col == nil {
		return false
	}
	switch {
	case q.form == geoRadius:
		q.area.Center = c.point(c.Args[2:])
		q.parseRadius(c, c.Args[4:])
	case q.form == geoRadiusByMember && c.Exists:
		q.centerOn(c, c.Args[2])
		q.parseRadius(c, c.Args[3:])
	}
	for args := c.Args[q.form.firstOption():]; len(args) > 0 && !c.failed(); {
		used := q.parseOption(c, args)
		if used == 0 && q.form.hasKeywords() {
			used = q.parseArea(c, args)
		}
		c.syntax(used > 0)
		args = args[used:]
	}
	if q.stores && q.details() > 0 {
		what := "STORE option in GEORADIUS"
		if q.form == geoSearchStore {
			what = "GEOSEARCHSTORE"
		}
		c.require(false, "ERR "+what+" is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
	}
	if q.form.hasKeywords() {
		c.require(q.fromMember || q.fromPoint, "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for "+string(c.Args[0]))
		c.require(q.size, "ERR exactly one of BYRADIUS and BYBOX can be specified for "+string(c.Args[0]))
	}
	c.require(!q.takesAny || q.count > 0, "ERR the ANY argument requires COUNT argument")
	if q.count > 0 && !q.takesAny {
		q.order = cmp.Or(q.order, 1)
	}
	return !c.failed()
}

// parseOption parses an option that concerns the result, and returns its number of words, or 0.
func (q *geoQuery) parseOption(c elementCall, args [][]byte) (used int) {
	switch word := args[0]; {
	case equalFold(word, "withdist"):
		q.withDistance = true
	case equalFold(word, "withhash"):
		q.withHash = true
	case equalFold(word, "withcoord"):
		q.withPosition = true
	case equalFold(word, "any"):
		q.takesAny = true
	case equalFold(word, "asc"):
		q.order = 1
	case equalFold(word, "desc"):
		q.order = -1
	case equalFold(word, "count") && len(args) > 1:
		q.count = c.integer(args[1])
		c.require(q.count > 0, "ERR COUNT must be > 0")
		return 2
	case q.form == geoSearchStore && equalFold(word, "storedist"):
		q.storesDistance = true
	case q.stores && !q.form.hasKeywords() && len(args) > 1 && keywordIndex(word, "store", "storedist") >= 0:
		q.storesDistance = equalFold(word, "storedist")
		return 2
	default:
		return 0
	}
	return 1
}

// parseArea is parseOption for the options that describe the area. They may be repeated, but not mixed.
func (q *geoQuery) parseArea(c elementCall, args [][]byte) (used int) {
	switch word := args[0]; {
	case equalFold(word, "frommember") && len(args) > 1 && !q.fromPoint:
		if q.fromMember = true; c.Exists {
			q.centerOn(c, args[1])
		}
		return 2
	case equalFold(word, "fromlonlat") && len(args) > 2 && !q.fromMember:
		q.area.Center, q.fromPoint = c.point(args[1:]), true
		return 3
	case equalFold(word, "byradius") && len(args) > 2 && !q.area.Box:
		q.parseRadius(c, args[1:])
		return 3
	case equalFold(word, "bybox") && len(args) > 3 && (q.area.Box || !q.size):
		width, height := c.float(args[1], "ERR need numeric width"), c.float(args[2], "ERR need numeric height")
		c.require(width >= 0 && height >= 0, "ERR height or width cannot be negative")
		q.unit, q.size = c.metres(args[3]), true
		q.area.Box, q.area.Width, q.area.Height = true, width*q.unit, height*q.unit
		return 4
	}
	return 0
}

func (q *geoQuery) centerOn(c elementCall, member []byte) {
	score, ok := q.col.Score(member)
	c.require(ok, "ERR could not decode requested zset member")
	q.area.Center = geo.PointOf(score)
}

func (q *geoQuery) parseRadius(c elementCall, args [][]byte) {
	radius := c.float(args[0], "ERR need numeric radius")
	c.require(radius >= 0, "ERR radius cannot be negative")
	q.unit, q.size = c.metres(args[1]), true
	q.area.Radius = radius * q.unit
}

// details returns the number of values that follow each name in the reply.
func (q *geoQuery) details() (n int) {
	for _, with := range [...]bool{q.withDistance, q.withHash, q.withPosition} {
		if with {
			n++
		}
	}
	return n
}

// place is a member that a search has found.
type place struct {
	name            []byte
	score, distance float64
}

// placeOverhead is the memory of a place beside its name.
const placeOverhead = 40

// find returns the result. It holds at most twice as many places as COUNT asks for.
func (q *geoQuery) find(c elementCall) (found []place) {
	if !c.Exists {
		return nil
	}
	size := 0
	for _, r := range q.area.Ranges() {
		from := q.col.RankOfScore(r.Min, false)
		for e := range q.col.Range(from, q.col.RankOfScore(r.Max, false)-from, false) {
			distance, inside := q.area.Contains(geo.PointOf(e.Score))
			if !inside {
				continue
			}
			found, size = append(found, place{bytes.Clone(e.Name), e.Score, distance / q.unit}), size+len(e.Name)+placeOverhead
			if q.takesAny && len(found) == q.count {
				return q.best(found)
			}
			if q.count > 0 && len(found)/2 > q.count {
				found, size = q.best(found), 0
				for _, p := range found {
					size += len(p.name) + placeOverhead
				}
			}
			if !c.require(size <= maxResult || len(found) == 1, "ERR the result of the search is larger than 128 MiB; use COUNT or a smaller area") {
				return nil
			}
		}
	}
	return q.best(found)
}

// best sorts places, and drops those beyond COUNT.
func (q *geoQuery) best(places []place) []place {
	if q.order != 0 {
		slices.SortStableFunc(places, func(a, b place) int { return q.order * cmp.Compare(a.distance, b.distance) })
	}
	return places[:min(len(places), cmp.Or(q.count, allElements))]
}

func (f geoForm) reply(c elementCall) {
	q := geoQuery{form: f}
	if !q.parse(c) {
		return
	}
	found := q.find(c)
	if c.failed() {
		return
	}
	c.array(len(found))
	for _, p := range found {
		if n := q.details(); n > 0 {
			c.array(1 + n)
		}
		if c.bulk(p.name); q.withDistance {
			c.distance(p.distance)
		}
		if q.withHash {
			replyInt(c.Call, int64(p.score))
		}
		if q.withPosition {
			c.position(geo.PointOf(p.score))
		}
	}
}

// opPackPlaces is a search that stores, with a packed reply. Its command names the form.
var opPackPlaces = elementFamily{kind: op.SortedSet}.operation("geo-places", false, func(c elementCall) {
	q, p := geoQuery{form: geoForm(bytes.ToLower(c.Args[0])), stores: true}, packed{byte(op.SortedSet)}
	if !q.parse(c) {
		return
	}
	for _, found := range q.find(c) {
		if q.storesDistance {
			found.score = found.distance
		}
		p = p.add(collection.Element{Name: found.name, Score: found.score})
	}
	if !c.failed() {
		c.Out = p
	}
})

func (f geoForm) store(c *keysCall) {
	source, event := c.Args[1], "georadiusstore"
	if f == geoSearchStore {
		source, event = c.Args[2], string(f)
	}
	c.storePacked(c.Args[f.destination(c.Args)], event, c.do(opPackPlaces, source, c.Args...))
}
