package commands

import (
	"fmt"
	"strconv"
	"strings"
)

// Families returns the forms of further commands on strings and sorted sets, by family.
// Generator.Family fills them in.
func Families() map[string][]string {
	lines := func(s string) []string { return strings.Split(strings.TrimSpace(s), "\n") }
	return map[string][]string{
		"bits": lines(bitForms), "chunks": lines(chunkForms), "hyperloglog": lines(hyperLogLogForms), "geo": lines(geoForms), "lcs": lines(lcsForms),
	}
}

const bitForms = `
SETBIT key bit 0|1
SETBIT key bit 1
GETBIT key bit
SET key value|integer|ones
GET|GET|TTL|DEL key
EXPIRE key seconds
BITCOUNT key index,index|index,index,BYTE|rank,rank,BIT?
BITPOS key 0|1 index|index,index|index,index,BYTE|rank,rank,BIT?
BITOP AND|OR|XOR key key key? key?
BITOP NOT key key
BITFIELD key OVERFLOW,SAT|OVERFLOW,FAIL|OVERFLOW,WRAP? SET|INCRBY field bit|#0|#1 amount GET,field,bit?
BITFIELD key OVERFLOW SAT|FAIL INCRBY i64|u63|u8|i5 0 amount INCRBY field 0 amount
BITFIELD|BITFIELD_RO key GET,field,bit? GET,field,#2?`

// chunkForms work on strings of several chunks, with gaps.
const chunkForms = `
SETBIT key farbit 0|1
SETRANGE key far value|ones|block
APPEND key value|block
SET key value|block
GETRANGE key far|index far|index
GET|STRLEN|TTL|DEL|GETDEL|TYPE key
EXPIRE key seconds
BITCOUNT key far,far|far,index|farbit,farbit,BIT?
BITPOS key 0|1 far|far,far|farbit,farbit,BIT?
BITOP AND|OR|XOR key key key?
BITOP NOT key key
BITFIELD key SET|INCRBY field farbit amount GET,field,farbit?
COPY key key REPLACE`

// hyperLogLogForms read no bytes, because Redis changes them in PFCOUNT.
const hyperLogLogForms = `
PFADD key member*
PFADD key amount*
PFADD key member?
PFCOUNT key
PFCOUNT key key? key?
PFMERGE key key? key?
STRLEN|STRLEN|TTL|DEL key
EXPIRE key seconds
SET key HYLL|value NX`

const lcsForms = `
SET key letters
SET key letters|value
LCS key key LEN?
LCS key key IDX MINMATCHLEN,index|MINMATCHLEN,2? WITHMATCHLEN?`

// geoForms sort their results, whose order is undefined otherwise.
const geoForms = `
GEOADD key east,north,member*
GEOADD key NX|XX? CH? east,north,member*
GEOADD key east|181|inf north|-85.05112878|86 border
GEOPOS|GEOHASH key member* border?
GEODIST key member member M|km|FT|mi?
GEOSEARCH key FROMMEMBER,member|FROMLONLAT,east,north BYRADIUS,size|BYBOX,size,size km|mi ASC|DESC COUNT,offset? WITHDIST? WITHHASH? WITHCOORD?
GEOSEARCHSTORE key key FROMMEMBER,member|FROMLONLAT,east,north BYRADIUS,size|BYBOX,size,size km COUNT,offset?
GEOSEARCHSTORE distances key FROMLONLAT east north BYRADIUS size km STOREDIST
GEORADIUS|GEORADIUS_RO key east north size km WITHDIST? WITHCOORD? ASC|DESC COUNT,offset? STORE,key|STOREDIST,distances?
GEORADIUSBYMEMBER|GEORADIUSBYMEMBER_RO key member size km|m WITHHASH? ASC STORE,key?
ZRANGE key 0 -1 WITHSCORES
ZRANGE distances 0 -1`

// Family draws a command of a family, mostly a valid one. Beside the words of Collection it replaces:
//
//	bit      the position of a bit
//	far      an offset near a multiple of 1,024
//	farbit   the position of a bit there
//	block    about 1,024 or 2,048 equal bytes
//	ones     a string without a 0 bit
//	letters  a string of a few different letters
//	field    a type of BITFIELD
//	amount   an integer, often at the limit of such a type
//	east     a longitude near the one where the map wraps around
//	north    a latitude
//	size     a distance that reaches some of these places, in kilometres
func (g *Generator) Family(name string) []string {
	const members = 150
	form := g.Any(Families()[name])
	if g.Random.IntN(60) == 0 {
		return g.Fill("LPUSH key x") // for errors about the type
	}
	args := g.Collection(form, members)
	for i, word := range args {
		args[i] = g.familyWord(word)
	}
	if g.Random.IntN(12) == 0 && !strings.Contains(form, "seconds") {
		return g.Spoil(args)
	}
	return args
}

func (g *Generator) familyWord(word string) string {
	switch word {
	case "bit":
		return strconv.Itoa(g.Random.IntN(200))
	case "far":
		return strconv.Itoa(max(0, 1024*g.Random.IntN(4)*(1+7*g.Random.IntN(2))+g.Random.IntN(5)-2))
	case "farbit":
		return strconv.Itoa(max(0, 8192*g.Random.IntN(4)+g.Random.IntN(40)-20))
	case "block":
		return strings.Repeat(g.Any([]string{"\x00", "\xff", "a"}), 1024<<g.Random.IntN(2)+g.Random.IntN(3)-1)
	case "east":
		return fmt.Sprintf("%s%.6f", g.Any([]string{"", "-"}), 180-5*g.Random.Float64())
	case "north":
		return fmt.Sprintf("%.6f", 10*g.Random.Float64())
	case "size":
		return strconv.Itoa(1 << g.Random.IntN(12))
	case "letters":
		text := make([]byte, g.Random.IntN(40))
		for i := range text {
			text[i] = "abc"[g.Random.IntN(3)]
		}
		return string(text)
	case "ones":
		return strings.Repeat("\xff", 1+g.Random.IntN(20))
	case "field":
		return g.Any([]string{"i", "u"}) + g.Any([]string{"1", "5", "8", "31", "63", "64"})
	case "amount":
		return strconv.FormatInt(int64(1)<<g.Random.IntN(62)*int64(g.Random.IntN(3)-1)+int64(g.Random.IntN(3)-1), 10)
	}
	return word
}
