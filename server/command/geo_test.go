package command

import (
	"bytes"
	"testing"
)

func TestPlacesAtTheirLimits(t *testing.T) {
	newFakeClient(t).script(`
		GEOADD k 1 1 a 180.000001 0 b       => -ERR invalid longitude,latitude pair 180.000001,0.000000
		GEOADD k 0 -inf a                   => -ERR invalid longitude,latitude pair 0.000000,-inf
		GEOADD k nan 0 a                    => -ERR value is not a valid float
		+ 0
		GEOADD k 180 85.05112878 corner -180 85.05 across 0 0 far => :3
		GEOSEARCH k FROMMEMBER across BYRADIUS 1 km ASC           => *2 $6 across $6 corner
		GEOSEARCH k FROMLONLAT 0 0 BYBOX inf inf m COUNT 9223372036854775807 => *3 $3 far $6 corner $6 across
		GEOSEARCH k FROMLONLAT 0 0 BYRADIUS 1e308 mi COUNT 1 ANY  => *1 $3 far
		GEOSEARCH k FROMMEMBER far BYRADIUS 0 m                   => *1 $3 far
		GEOSEARCH k FROMMEMBER far BYRADIUS 1 m ANY               => -ERR the ANY argument requires COUNT argument`)
}

func TestOnlySearchesThatStoreAreTransactions(t *testing.T) {
	c := newFakeClient(t)
	for call, stores := range map[string]bool{
		"georadius k 0 0 1 m": false, "georadiusbymember k store 1 m asc": false, "georadius k 0 0 1 m store d": true,
	} {
		if cmd, _ := c.env.Table.Resolve(nil, bytes.Fields([]byte(call))); (cmd.Atomic != nil) != stores || cmd.Writes() != stores {
			t.Errorf("%s: %+v", call, cmd)
		}
	}
	c.script(`
		COMMAND GETKEYS GEORADIUS k 0 0 1 m STORE a STOREDIST store => *2 $1 k $5 store
		COMMAND GETKEYS GEORADIUSBYMEMBER k store 1 m COUNT 1       => *1 $1 k`)
}
