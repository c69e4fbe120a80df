// Package plural makes the words of a message agree with a number.
package plural

import "fmt"

// Number is a count.
type Number interface{ int | int64 | uint64 }

// Of returns a number with its noun, whose plural ends in s: "1 node", "3 nodes".
func Of[N Number](n N, noun string) string { return Either(n, noun, noun+"s") }

// Either returns a number with the words that agree with it: "1 node is", "3 nodes are".
func Either[N Number](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
