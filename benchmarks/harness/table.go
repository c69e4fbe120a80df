package harness

import (
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Table is a table of results for a terminal, with columns two spaces apart.
type Table struct {
	Text   int      // this many columns are text and begin at the left; the others are numbers
	Groups []string // headings above Rows[0]; each reaches over the empty ones after it
	Rows   [][]string
}

// Add adds a row. The first row has the headings.
func (t *Table) Add(cells ...string) { t.Rows = append(t.Rows, cells) }

// Write prints the table.
func (t *Table) Write(w io.Writer) error {
	widths := make([]int, len(t.Rows[0]))
	for _, row := range t.Rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	for i, group := range t.Groups {
		if i+1 == len(t.Groups) || t.Groups[i+1] != "" {
			widths[i] = max(widths[i], utf8.RuneCountInString(group))
		}
	}
	var text strings.Builder
	write := func(cells []string, left int) {
		line, start := "", 0
		for i, cell := range cells {
			end := start + widths[i]
			switch {
			case cell == "":
			case i < left:
				line = pad(line, start) + cell
			default:
				line = pad(line, end-utf8.RuneCountInString(cell)) + cell
			}
			start = end + 2
		}
		text.WriteString(line + "\n")
	}
	if t.Groups != nil {
		write(t.Groups, len(t.Groups))
	}
	for _, row := range t.Rows {
		write(row, t.Text)
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// Markdown returns the table without its groups.
func (t *Table) Markdown() string {
	var text strings.Builder
	for i, row := range t.Rows {
		text.WriteString("| " + strings.Join(row, " | ") + " |\n")
		if i == 0 {
			text.WriteString(strings.Repeat("|---", t.Text) + strings.Repeat("|---:", len(row)-t.Text) + "|\n")
		}
	}
	return text.String()
}

// pad adds spaces to a line until it has n characters.
func pad(line string, n int) string {
	return line + strings.Repeat(" ", max(0, n-utf8.RuneCountInString(line)))
}

// Median returns the middle one of values, or the mean of the middle two. There must be a value.
func Median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 0 {
		return (sorted[middle-1] + sorted[middle]) / 2
	}
	return sorted[middle]
}

// WithRange formats the median of values, and their least and greatest: 20 (10–30).
func WithRange(values []float64, format func(float64) string) string {
	return format(Median(values)) + " (" + format(slices.Min(values)) + "–" + format(slices.Max(values)) + ")"
}

// Digits returns a format with n digits after the point.
func Digits(n int) func(float64) string { return func(f float64) string { return Decimals(f, n) } }

// Decimals formats a number with n digits after the point.
func Decimals(f float64, n int) string { return strconv.FormatFloat(f, 'f', n, 64) }

// Thousands formats a rate in thousands: 87.0k.
func Thousands(rate float64) string { return Decimals(rate/1000, 1) + "k" }

// Milliseconds is d as a number of milliseconds.
func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
