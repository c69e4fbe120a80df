package geo

import (
	"math"
	"slices"
)

// Area is a circle or a box around a valid point. Its sizes are in metres.
type Area struct {
	Center        Point
	Box           bool
	Radius        float64 // of a circle
	Width, Height float64 // of a box
}

// Contains reports whether a point is in the area, and if so, its distance from the center. The width of
// a box is measured at the latitude of the point.
func (a *Area) Contains(p Point) (distance float64, inside bool) {
	if a.Box {
		level := Point{a.Center.Longitude, p.Latitude}
		if level.Distance(a.Center) > a.Height/2 || p.Distance(level) > a.Width/2 {
			return 0, false
		}
	}
	distance = a.Center.Distance(p)
	return distance, a.Box || distance <= a.Radius
}

// reach returns by how many degrees the points of the area can differ from its center.
func (a *Area) reach() (longitude, latitude float64) {
	const margin = 1e-6 // for rounding, and for the distance from a border to the middle of its cell
	if a.Box {
		latitude = min(a.Height/2/earthRadius/degree, 180)
		widest := min(math.Abs(a.Center.Latitude)+latitude, MaxLatitude)
		sine := math.Sin(min(a.Width/4/earthRadius, math.Pi/2)) / math.Cos(widest*degree)
		return 2*math.Asin(min(sine, 1))/degree + margin, latitude + margin
	}
	if latitude = min(a.Radius/earthRadius/degree, 180); math.Abs(a.Center.Latitude)+latitude >= 90 {
		return 180, latitude + margin // it has a pole
	}
	sine := math.Sin(latitude*degree) / math.Cos(a.Center.Latitude*degree)
	return math.Asin(min(sine, 1))/degree + margin, latitude + margin
}

// firstGrid returns the bits of the finest grid that Ranges tries. Its cells are one to two times as high
// as the radius, and larger near the poles.
func (a *Area) firstGrid() int {
	const halfEquator = 20037726.37
	radius := a.Radius
	if a.Box {
		radius = math.Hypot(a.Width/2, a.Height/2)
	}
	bits := int(math.Ceil(math.Log2(halfEquator/min(max(radius, 0.01), halfEquator)))) - 1
	for _, latitude := range [...]float64{66, 80} {
		if math.Abs(a.Center.Latitude) > latitude {
			bits--
		}
	}
	return min(max(bits, 1), finest)
}

// Range is the scores from Min up to, but not including, Max.
type Range struct{ Min, Max float64 }

// Ranges returns disjoint ranges with the scores of all points of the area: the cell of the center, and
// those of its neighbours that the area touches. They come in the order of Redis, which shows in
// unsorted results.
func (a *Area) Ranges() (ranges []Range) {
	longitude, latitude := a.reach()
	bits := a.firstGrid()
	var columns, rows lines
	for ; ; bits-- {
		columns = linesAround(a.Center.Longitude, longitude, MaxLongitude, bits)
		rows = linesAround(a.Center.Latitude, latitude, MaxLatitude, bits)
		rows.first, rows.last = max(rows.first, 0), min(rows.last, 1<<bits-1) // only columns wrap around
		if bits == 1 || columns.areAdjacent() && rows.areAdjacent() {
			break
		}
	}
	for _, step := range [...][2]int64{{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}} {
		for _, column := range columns.at(step[0], bits) {
			for _, row := range rows.at(step[1], bits) {
				hash, size := float64(interleave(column, row)), math.Ldexp(1, 2*(finest-bits))
				r := Range{hash * size, (hash + 1) * size}
				r.Max = max(r.Max, math.Nextafter(r.Min, math.Inf(1))) // scores of the eastern border are too large for steps of 1
				if !slices.Contains(ranges, r) {
					ranges = append(ranges, r)
				}
			}
		}
	}
	return ranges
}

// lines are the columns or rows that an area touches.
type lines struct{ first, center, last int64 }

func linesAround(center, reach, border float64, bits int) lines {
	return lines{line(center-reach, border, bits), min(line(center, border, bits), 1<<bits-1), line(center+reach, border, bits)}
}

func (l lines) areAdjacent() bool { return l.center-l.first <= 1 && l.last-l.center <= 1 }

// at returns the line at a step from the center, if the area touches it. The last line of the grid comes
// with that of the border.
func (l lines) at(step int64, bits int) []int64 {
	switch n, last := l.center+step, int64(1)<<bits-1; {
	case n < l.first || n > l.last:
		return nil
	case n&last == last:
		return []int64{last, last + 1}
	default:
		return []int64{n & last}
	}
}
