package config

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// ByteSize is a number of bytes. ParseByteSize accepts the output of String.
type ByteSize int64

// Binary units of a ByteSize.
const (
	KiB ByteSize = 1 << 10
	MiB ByteSize = 1 << 20
	GiB ByteSize = 1 << 30
	TiB ByteSize = 1 << 40
)

type byteUnit struct {
	name  string
	bytes ByteSize
}

// byteUnits returns the units from large to small, binary before decimal. String uses only the
// binary ones.
func byteUnits() []byteUnit {
	return []byteUnit{
		{"TiB", TiB}, {"GiB", GiB}, {"MiB", MiB}, {"KiB", KiB},
		{"TB", 1e12}, {"GB", 1e9}, {"MB", 1e6}, {"KB", 1e3}, {"B", 1},
	}
}

// String formats the size with the largest binary unit that divides it: 64MiB, 1536KiB, 100B.
func (b ByteSize) String() string {
	for _, u := range byteUnits() {
		if strings.HasSuffix(u.name, "iB") && b != 0 && b%u.bytes == 0 {
			return strconv.FormatInt(int64(b/u.bytes), 10) + u.name
		}
	}
	return strconv.FormatInt(int64(b), 10) + "B"
}

// ParseByteSize parses a size such as 64MiB, 512Mi, 100MB, 1g, 1.5GiB or 4096. A unit without an i is a
// power of 1000. It is case-insensitive, and a space may precede it. Negative sizes, fractions of bytes
// without a unit and sizes over 63 bits are errors.
func ParseByteSize(text string) (ByteSize, error) {
	number, unit := splitUnit(text)
	factor := ByteSize(0)
	for _, u := range byteUnits() {
		if strings.EqualFold(unit, u.name) || strings.EqualFold(unit+"B", u.name) {
			factor = u.bytes
		}
	}
	whole, fraction, isFraction := strings.Cut(number, ".")
	n, err := strconv.ParseUint(whole, 10, 63)
	_, errFraction := strconv.ParseUint(fraction, 10, 63)
	if err != nil || factor == 0 || isFraction && (errFraction != nil || factor == 1) {
		return 0, errors.New("not a size such as 512MiB, 512Mi, 1.5GiB or 1g")
	}
	part, _ := strconv.ParseFloat("0."+fraction, 64)
	rest := ByteSize(math.Round(part * float64(factor)))
	if n > uint64((math.MaxInt64-rest)/factor) {
		return 0, errors.New("too large for a size")
	}
	return ByteSize(n)*factor + rest, nil
}

// splitUnit cuts a text before the letters at its end.
func splitUnit(text string) (number, unit string) {
	text = strings.TrimSpace(text)
	number = strings.TrimRightFunc(text, unicode.IsLetter)
	return strings.TrimRight(number, " "), text[len(number):]
}

// parseDuration is time.ParseDuration with days, as in 1d or 1d12h, and with errors that show a valid form.
func parseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(strings.TrimSpace(text)); err == nil {
		return d, nil
	}
	if days, rest, found := strings.Cut(strings.TrimSpace(text), "d"); found && strings.Trim(days, "0123456789.") == "" {
		hours, errDays := time.ParseDuration(days + "h")
		d, errRest := time.ParseDuration("0s" + rest)
		if errDays == nil && errRest == nil && hours <= (math.MaxInt64-d)/24 {
			return 24*hours + d, nil
		}
	}
	if _, numeric := strconv.ParseFloat(text, 64); numeric == nil {
		return 0, errors.New("a duration needs a unit, as in " + text + "ms or " + text + "s")
	}
	return 0, errors.New("not a duration such as 500ms, 90s, 1h30m or 7d")
}

// formatDuration is Duration.String without trailing zeros: 1h, not 1h0m0s.
func formatDuration(d time.Duration) string {
	if d == 0 {
		return "0s"
	}
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// ParseDuration parses a duration as settings have them, such as 90s or 14d.
func ParseDuration(text string) (time.Duration, error) { return parseDuration(text) }
