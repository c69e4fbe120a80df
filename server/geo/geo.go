// Package geo converts between places on the earth and the scores under which Redis keeps them in sorted
// sets, and finds the ranges of scores that an area touches.
//
// A score is a geohash of 52 bits. The map is a grid of 2^26 columns and rows, and the score has the bits
// of a place's column and row in turns. So each cell of a coarser grid is one range of scores.
//
// All functions are pure.
package geo

import "math"

const (
	// MaxLongitude and MaxLatitude are the borders of the map, which is that of the Web Mercator projection.
	MaxLongitude = 180
	MaxLatitude  = 85.05112878

	// finest is the number of bits of a column or row.
	finest = 26
	// earthRadius is the radius in metres that Redis assumes.
	earthRadius = 6372797.560856
	degree      = math.Pi / 180
)

// Point is a place, in degrees.
type Point struct{ Longitude, Latitude float64 }

// Valid reports whether the point is on the map.
func (p Point) Valid() bool {
	return math.Abs(p.Longitude) <= MaxLongitude && math.Abs(p.Latitude) <= MaxLatitude
}

// Score returns the score of a valid point. The eastern and the northern border are a column and a row
// of their own, so their scores have more than 52 bits.
func (p Point) Score() float64 {
	return float64(interleave(line(p.Longitude, MaxLongitude, finest), line(p.Latitude, MaxLatitude, finest)))
}

// PointOf returns the middle of the cell that a score names. Any score gives a valid point.
func PointOf(score float64) Point {
	hash := uint64(int64(max(min(score, 1<<62), -1<<62)))
	return Point{middle(evenBits(hash>>1), MaxLongitude), middle(evenBits(hash), MaxLatitude)}
}

// Geohash returns the standard text for the point. That has rows up to the poles, and 55 bits, of which
// Redis fills 50.
func (p Point) Geohash() []byte {
	const digits = "0123456789bcdefghjkmnpqrstuvwxyz"
	hash, text := interleave(line(p.Longitude, MaxLongitude, finest), line(p.Latitude, 90, finest)), make([]byte, 0, 11)
	for shift := 2*finest - 5; shift >= 0; shift -= 5 {
		text = append(text, digits[hash>>shift%32])
	}
	return append(text, '0')
}

// Distance returns the metres between two points along a great circle.
func (p Point) Distance(q Point) float64 {
	from, to := p.Latitude*degree, q.Latitude*degree
	across := math.Sin((q.Longitude*degree - p.Longitude*degree) / 2)
	if across == 0 {
		return earthRadius * math.Abs(to-from)
	}
	along := math.Sin((to - from) / 2)
	return 2 * earthRadius * math.Asin(min(math.Sqrt(along*along+math.Cos(from)*math.Cos(to)*across*across), 1))
}

// line returns the column or row of a coordinate between -border and border, in a grid of 2^bits lines.
func line(coordinate, border float64, bits int) int64 {
	return int64(math.Floor(math.Ldexp((coordinate+border)/(2*border), bits)))
}

// middle is the reverse of line in the finest grid. The conversion keeps the compiler from fusing the
// operations, which would change the last digits that clients see.
func middle(line int64, border float64) float64 {
	edge := func(line int64) float64 { return float64(float64(line)/(1<<finest)*(2*border)) - border }
	return min((edge(line)+edge(line+1))/2, border)
}

func interleave(column, row int64) (hash uint64) {
	for i := range finest + 1 {
		hash |= uint64(column>>i&1<<1|row>>i&1) << (2 * i)
	}
	return hash
}

// evenBits moves the bits 0, 2, 4 and so on together.
func evenBits(n uint64) int64 {
	n &= 0x5555555555555555
	for i, mask := range [...]uint64{0x3333333333333333, 0x0f0f0f0f0f0f0f0f, 0x00ff00ff00ff00ff, 0x0000ffff0000ffff, 0xffffffff} {
		n = (n | n>>(1<<i)) & mask
	}
	return int64(n)
}
