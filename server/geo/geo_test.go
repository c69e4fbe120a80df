package geo

import (
	"math"
	"math/rand/v2"
	"testing"
)

// randomPoint prefers the borders of the map.
func randomPoint(r *rand.Rand) Point {
	coordinate := func(border float64) float64 {
		inward := [...]float64{0, math.Pow(10, -7*r.Float64()), r.Float64(), r.Float64()}[r.IntN(4)]
		return border * (1 - inward) * float64(1-2*r.IntN(2))
	}
	return Point{coordinate(MaxLongitude), coordinate(MaxLatitude)}
}

func TestRangesHaveEachPointOfAnAreaOnce(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 30_000 {
		center, p := randomPoint(r), randomPoint(r)
		if near := math.Pow(10, -7*r.Float64()); r.IntN(2) == 0 {
			p = Point{center.Longitude + (p.Longitude-center.Longitude)*near, center.Latitude + (p.Latitude-center.Latitude)*near}
		}
		if !p.Valid() {
			continue
		}
		// The areas just reach the point.
		score := p.Score()
		p = PointOf(score)
		level := Point{center.Longitude, p.Latitude}
		for _, a := range []Area{
			{Center: center, Radius: center.Distance(p)},
			{Center: center, Box: true, Width: 2 * p.Distance(level), Height: 2 * level.Distance(center)},
			{Center: center, Radius: math.Inf(1)},
			{Center: center, Box: true, Width: math.Inf(1), Height: math.Inf(1)},
		} {
			found := 0
			for _, scores := range a.Ranges() {
				if scores.Min <= score && score < scores.Max {
					found++
				}
			}
			if _, inside := a.Contains(p); !inside || found != 1 {
				t.Fatalf("%+v: %v is inside: %v; %d ranges have it", a, p, inside, found)
			}
		}
	}
}

func TestSmallAreasReadFewScores(t *testing.T) {
	a, scores := Area{Center: Point{13.4, 52.5}, Radius: 1000}, 0.0
	for _, r := range a.Ranges() {
		scores += r.Max - r.Min
	}
	if share := scores / (1 << 52); share > 1e-6 {
		t.Errorf("a circle of a kilometre reads %g of the map", share)
	}
}

func TestAnyScoreIsAPlace(t *testing.T) {
	for _, score := range []float64{0, -1, 0.5, 1 << 52, 1e300, math.Inf(1), math.Inf(-1)} {
		if p := PointOf(score); !p.Valid() || len(p.Geohash()) != 11 {
			t.Errorf("%g is %v", score, p)
		}
	}
}
