package command

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/server/geo"
)

// geoCommands returns Redis's geo family. Its keys are sorted sets, with the scores of package geo.
func geoCommands() []*Command {
	const (
		unit   = " M|KM|FT|MI"
		order  = " [ASC|DESC] [COUNT count [ANY]]"
		with   = " [WITHCOORD] [WITHDIST] [WITHHASH]"
		search = " (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS radius" + unit + " | BYBOX width height" + unit + ")" + order
	)
	f := familyOf(op.SortedSet)
	f.group, f.category = GroupGeo, CatGeo
	all := []*Command{
		f.op("geoadd key [NX|XX] [CH] (longitude latitude member) ...", "3.2.0", grows, keyUpdated, runGeoAdd, "Sets the positions of members, and returns how many are new."),
		f.op("geopos key [member] ...", "3.2.0", ReadOnly, keyRead, lookUpEach(replyPosition), "Returns the longitude and latitude of each member, or nil."),
		f.op("geohash key [member] ...", "3.2.0", ReadOnly, keyRead, lookUpEach(replyGeohash), "Returns the geohash of each member, or nil."),
		f.op("geodist key member1 member2 ["+unit+"]", "3.2.0", ReadOnly, keyRead, runGeoDist, "Returns the distance between two members, or nil."),
	}
	f.complexity = "O(N) in the members in and near the area"
	store := f.atomic("geosearchstore destination source"+search+" [STOREDIST]", "6.2.0", grows, []KeySpec{keyAt(1, keyReplaced), keyAt(2, keyRead)},
		geoSearchStore.store, "Stores the result of `GEOSEARCH`.")
	store.WaitOps = []*op.Op{opPackPlaces}
	all = append(all, store, f.op("geosearch key"+search+with, "6.2.0", ReadOnly, keyRead, geoSearch.reply, "Returns the members in a circle or a box."))
	for form, center := range map[geoForm]string{geoRadius: " key longitude latitude", geoRadiusByMember: " key member"} {
		name, args := string(form), center+" radius"+unit+with+order
		keys := []KeySpec{keyAt(1, keyRead), {Use: keyReplaced, Note: "The last STORE or STOREDIST names the destination.", Find: form.destination}}
		stores := f.atomic(name+args+" [STORE destination | STOREDIST destination]", "3.2.0", grows, keys, form.store, "Returns or stores the members in a circle.")
		stores.Variant = f.variant(name, false, form.reply, func(args [][]byte) bool { return form.destination(args) == 0 })
		reads := f.op(name+"_ro"+args, "3.2.10", ReadOnly, keyRead, form.reply, "Returns the members in a circle.")
		all = append(all, stores.replacedBy("6.2.0", "GEOSEARCH"), reads.replacedBy("6.2.0", "GEOSEARCH"))
	}
	return all
}

// point parses a longitude and a latitude.
func (c elementCall) point(args [][]byte) geo.Point {
	p := geo.Point{Longitude: c.float(args[0], textNotFloat), Latitude: c.float(args[1], textNotFloat)}
	if !p.Valid() {
		pair := strings.NewReplacer("+Inf", "inf", "-Inf", "-inf").Replace(fmt.Sprintf("%f,%f", p.Longitude, p.Latitude))
		c.require(false, "ERR invalid longitude,latitude pair "+pair)
	}
	return p
}

// metres parses a unit, and returns its length.
func (c elementCall) metres(unit []byte) float64 {
	i := keywordIndex(unit, "m", "km", "ft", "mi")
	c.require(i >= 0, "ERR unsupported unit provided. please use M, KM, FT, MI")
	return [...]float64{1, 1000, 0.3048, 1609.34}[max(i, 0)]
}

func runGeoAdd(c elementCall) {
	var o zaddOptions
	places := c.Args[2:]
	for len(places) > 0 && keywordIndex(places[0], "nx", "xx", "ch") >= 0 {
		o.set(places[0])
		places = places[1:]
	}
	c.syntax(len(places) > 0 && len(places)%3 == 0 && !(o.nx && o.xx))
	for i := 0; i < len(places) && !c.failed(); i += 3 {
		c.point(places[i:])
	}
	if col := c.open(); col != nil {
		counted := 0
		for ; len(places) > 0; places = places[3:] {
			counted += o.put(col, places[2], c.point(places).Score())
		}
		c.notify("zadd")
		c.number(counted)
	}
}

// position replies with a point. Redis 7.2 prints 17 decimals, without the zeros at their end.
func (c elementCall) position(p geo.Point) {
	c.array(2)
	for _, degrees := range [...]float64{p.Longitude, p.Latitude} {
		var room [32]byte
		text := bytes.TrimSuffix(bytes.TrimRight(strconv.AppendFloat(room[:0], degrees, 'f', 17, 64), "0"), []byte("."))
		if c.Proto < 3 {
			c.bulk(text)
		} else {
			c.Out = append(append(append(c.Out, ','), text...), "\r\n"...)
		}
	}
}

// distance replies with four decimals, as a string in RESP3 too.
func (c elementCall) distance(d float64) {
	var room [32]byte
	c.bulk(strconv.AppendFloat(room[:0], math.RoundToEven(d*1e4)/1e4, 'f', 4, 64))
}

func replyPosition(c elementCall, col *collection.Copy, member []byte) {
	if score, ok := col.Score(member); ok {
		c.position(geo.PointOf(score))
	} else {
		c.nullArray()
	}
}

func replyGeohash(c elementCall, col *collection.Copy, member []byte) {
	if score, ok := col.Score(member); ok {
		c.bulk(geo.PointOf(score).Geohash())
	} else {
		c.null()
	}
}

func runGeoDist(c elementCall) {
	unit := 1.0
	if c.syntax(len(c.Args) <= 5) && len(c.Args) == 5 {
		unit = c.metres(c.Args[4])
	}
	if col := c.open(); col != nil {
		from, hasFrom := col.Score(c.Args[2])
		if to, hasTo := col.Score(c.Args[3]); hasFrom && hasTo {
			c.distance(geo.PointOf(from).Distance(geo.PointOf(to)) / unit)
		} else {
			c.null()
		}
	}
}
