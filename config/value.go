package config

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvstore/resp/listen"
)

// value is a typed reference to a field of a Config. It parses, formats and validates the field.
type value interface {
	// parse stores the value of text. If text is invalid, parse returns an error and stores
	// nothing.
	parse(text string) error
	// String formats the value so that parse accepts it.
	String() string
	// toml formats the value for the file.
	toml() string
	// allowed describes the allowed values. It completes the sentence "allowed: ...".
	allowed() string
}

func quoted(s string) string { return strconv.Quote(s) }

// text is a string without control characters, with a limited length in bytes.
type text struct {
	p        *string
	min, max int
	what     string // description of the allowed values, if the length alone does not suffice
}

func (v text) parse(s string) error {
	if len(s) < v.min {
		return errors.New("empty")
	}
	if len(s) > v.max {
		return fmt.Errorf("%d bytes long", len(s))
	}
	if strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f || r == 0xfffd }) {
		return errors.New("contains a control character")
	}
	*v.p = s
	return nil
}
func (v text) String() string { return *v.p }
func (v text) toml() string   { return quoted(*v.p) }
func (v text) allowed() string {
	if v.what != "" {
		return v.what
	}
	return fmt.Sprintf("%d to %d bytes of text", v.min, v.max)
}

// secretKey is a base64 key with the length of an AES key, or empty.
type secretKey struct{ p *string }

func (v secretKey) parse(s string) error {
	if s != "" {
		raw, err := base64.StdEncoding.DecodeString(s)
		if err != nil {
			return errors.New("not base64")
		}
		if n := len(raw); n != 16 && n != 24 && n != 32 {
			return fmt.Errorf("a key of %d bytes", n)
		}
	}
	*v.p = s
	return nil
}
func (v secretKey) String() string { return *v.p }
func (v secretKey) toml() string   { return quoted(*v.p) }
func (v secretKey) allowed() string {
	return "16, 24 or 32 bytes in base64, the same on every node (openssl rand -base64 32), or empty"
}

// address is a listen address HOST:PORT, or a comma-separated list of them.
type address struct {
	p        *string
	optional bool // may be empty, which disables the listener
	orSocket bool // may be empty if there is a Unix socket, which validate checks
	anyPort  bool // allow port 0, for which the system chooses a port
}

func (v address) parse(s string) error {
	if s == "" && (v.optional || v.orSocket) {
		*v.p = ""
		return nil
	}
	minPort := 1
	if v.anyPort {
		minPort = 0
	}
	list := listen.Split(s)
	if len(list) == 0 {
		return errors.New("not HOST:PORT")
	}
	for _, one := range list {
		if err := checkAddress(one, minPort); err != nil {
			return err
		}
	}
	*v.p = strings.Join(list, ",")
	return nil
}
func (v address) String() string { return *v.p }
func (v address) toml() string {
	if list := listen.Split(*v.p); len(list) > 1 {
		return tomlList(list)
	}
	return quoted(*v.p)
}
func (v address) allowed() string {
	if v.optional {
		return "HOST:PORT, a list of them, or empty for none"
	}
	return "HOST:PORT with a port from 1 to 65535, or a list of them"
}

// announced is an address to announce instead of a listen address: HOST, HOST:PORT, or empty.
type announced struct{ p *string }

func (v announced) parse(s string) error {
	host, port := splitAnnounced(s)
	if s != "" {
		if port != "" {
			if err := checkAddress(s, 1); err != nil {
				return err
			}
		} else if strings.ContainsAny(host, " \t/,\"[]") {
			return errors.New("not a host name or address")
		}
		if isPortOnly := host == "" && port != ""; !isPortOnly && listen.IsWildcard(host) {
			return errors.New("other machines cannot connect to a wildcard address")
		}
	}
	*v.p = s
	return nil
}
func (v announced) String() string  { return *v.p }
func (v announced) toml() string    { return quoted(*v.p) }
func (v announced) allowed() string { return "HOST, HOST:PORT, or empty for the listen address" }

// splitAnnounced splits HOST or HOST:PORT. An IPv6 address needs brackets only before a port.
func splitAnnounced(s string) (host, port string) {
	if _, err := netip.ParseAddr(s); err == nil {
		return s, ""
	}
	if host, port, err := net.SplitHostPort(s); err == nil {
		return host, port
	}
	return s, ""
}

func checkAddress(s string, minPort int) error {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		return errors.New("not HOST:PORT")
	}
	if strings.ContainsAny(host, " \t/,\"") {
		return errors.New("not a host name or address")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || int(n) < minPort {
		return fmt.Errorf("%q is not a port", port)
	}
	return nil
}

// addresses is a list of addresses HOST:PORT of other nodes.
type addresses struct{ p *[]string }

func (v addresses) parse(s string) error {
	var list []string
	for item := range strings.SplitSeq(s, ",") {
		if item = strings.TrimSpace(item); item == "" {
			continue
		}
		if err := checkAddress(item, 1); err != nil {
			return fmt.Errorf("%q: %w", item, err)
		}
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	*v.p = list
	return nil
}
func (v addresses) String() string  { return strings.Join(*v.p, ",") }
func (v addresses) toml() string    { return tomlList(*v.p) }
func (v addresses) allowed() string { return "a list of HOST:PORT" }

// networks is a list of addresses and networks.
type networks struct{ p *[]netip.Prefix }

func (v networks) parse(s string) error {
	var list []netip.Prefix
	for item := range strings.SplitSeq(s, ",") {
		if item = strings.TrimSpace(item); item == "" {
			continue
		}
		network, err := netip.ParsePrefix(item)
		if addr, other := netip.ParseAddr(item); other == nil {
			network, err = addr.Unmap().WithZone("").Prefix(addr.Unmap().BitLen())
		}
		if err != nil {
			return fmt.Errorf("%q is not an address or network", item)
		}
		list = append(list, network.Masked())
	}
	*v.p = list
	return nil
}
func (v networks) list() (items []string) {
	for _, network := range *v.p {
		if item := network.String(); network.IsSingleIP() {
			items = append(items, network.Addr().String())
		} else {
			items = append(items, item)
		}
	}
	return items
}
func (v networks) String() string  { return strings.Join(v.list(), ",") }
func (v networks) toml() string    { return tomlList(v.list()) }
func (v networks) allowed() string { return "a list of addresses and of networks such as 10.0.0.0/8" }

// hosts is a list of host names.
type hosts struct{ p *[]string }

func (v hosts) parse(s string) error {
	var list []string
	for item := range strings.SplitSeq(s, ",") {
		if item = strings.ToLower(strings.TrimSpace(item)); item == "" {
			continue
		}
		if strings.ContainsAny(item, " \t/:\"[]") {
			return fmt.Errorf("%q is not a host name", item)
		}
		list = append(list, item)
	}
	*v.p = list
	return nil
}
func (v hosts) String() string  { return strings.Join(*v.p, ",") }
func (v hosts) toml() string    { return tomlList(*v.p) }
func (v hosts) allowed() string { return "a list of host names" }

func tomlList(items []string) string {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = quoted(item)
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

// integer is an integer in a range.
type integer struct {
	p          *int
	min, max   int
	powerOfTwo bool
}

func (v integer) parse(s string) error {
	n, err := strconv.Atoi(strings.TrimSpace(s))
	switch {
	case err != nil:
		return errors.New("not a whole number")
	case n < v.min || n > v.max:
		return errors.New("out of range")
	case v.powerOfTwo && bits.OnesCount(uint(n)) != 1:
		return errors.New("not a power of two")
	}
	*v.p = n
	return nil
}
func (v integer) String() string { return strconv.Itoa(*v.p) }
func (v integer) toml() string   { return v.String() }
func (v integer) allowed() string {
	if v.powerOfTwo {
		return fmt.Sprintf("a power of two from %d to %d", v.min, v.max)
	}
	return fmt.Sprintf("%d to %d", v.min, v.max)
}

// orAuto is an integer that may also be "auto", which is stored as 0.
type orAuto struct{ integer }

func (v orAuto) parse(s string) error {
	if strings.EqualFold(strings.TrimSpace(s), "auto") {
		*v.p = 0
		return nil
	}
	return v.integer.parse(s)
}

func (v orAuto) String() string {
	if *v.p == 0 {
		return "auto"
	}
	return v.integer.String()
}

func (v orAuto) toml() string {
	if *v.p == 0 {
		return quoted(v.String())
	}
	return v.String()
}
func (v orAuto) allowed() string { return v.integer.allowed() + ", or auto" }

// number is a floating-point number in a range.
type number struct {
	p        *float64
	min, max float64
}

func (v number) parse(s string) error {
	f, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
	if err != nil || math.IsNaN(f) {
		return errors.New("not a number")
	}
	if f < v.min || f > v.max {
		return errors.New("out of range")
	}
	*v.p = f
	return nil
}
func (v number) String() string { return strconv.FormatFloat(*v.p, 'f', -1, 64) }
func (v number) toml() string {
	if s := v.String(); strings.Contains(s, ".") {
		return s
	}
	return v.String() + ".0"
}
func (v number) allowed() string { return fmt.Sprintf("%v to %v", v.min, v.max) }

// size is a ByteSize in a range.
type size struct {
	p        *ByteSize
	min, max ByteSize
}

func (v size) parse(s string) error {
	b, err := ParseByteSize(s)
	if err != nil {
		return err
	}
	if b < v.min || b > v.max {
		return errors.New("out of range")
	}
	*v.p = b
	return nil
}
func (v size) String() string  { return v.p.String() }
func (v size) toml() string    { return quoted(v.String()) }
func (v size) allowed() string { return fmt.Sprintf("%v to %v", v.min, v.max) }

// duration is a time.Duration in a range.
type duration struct {
	p        *time.Duration
	min, max time.Duration
}

func (v duration) parse(s string) error {
	d, err := parseDuration(s)
	if err != nil {
		return err
	}
	if d < v.min || d > v.max {
		return errors.New("out of range")
	}
	*v.p = d
	return nil
}
func (v duration) String() string { return formatDuration(*v.p) }
func (v duration) toml() string   { return quoted(v.String()) }
func (v duration) allowed() string {
	return fmt.Sprintf("%s to %s", formatDuration(v.min), formatDuration(v.max))
}

// choice is one of several words.
type choice struct {
	p     *string
	words []string
}

func (v choice) parse(s string) error {
	s = strings.ToLower(strings.TrimSpace(s))
	if !slices.Contains(v.words, s) {
		return errors.New("not one of the choices")
	}
	*v.p = s
	return nil
}
func (v choice) String() string  { return *v.p }
func (v choice) toml() string    { return quoted(*v.p) }
func (v choice) allowed() string { return strings.Join(v.words, ", ") }

// boolean is a boolean.
type boolean struct{ p *bool }

func (v boolean) parse(s string) error {
	switch strings.ToLower(strings.TrimSpace(s)) {
	case "true", "yes", "on":
		*v.p = true
	case "false", "no", "off":
		*v.p = false
	default:
		return errors.New("neither true nor false")
	}
	return nil
}
func (v boolean) String() string  { return strconv.FormatBool(*v.p) }
func (v boolean) toml() string    { return strconv.FormatBool(*v.p) }
func (v boolean) allowed() string { return "true, false" }

// level is a consistency level: a name or a number of replicas.
type level struct{ p *Level }

func (v level) parse(s string) error {
	s = strings.ToLower(strings.TrimSpace(s))
	n, err := strconv.Atoi(s)
	switch {
	case err != nil && !slices.Contains(levelNames(), s):
		return errors.New("not a level")
	case err == nil && (n < 1 || n > MaxReplicas):
		return errors.New("out of range")
	}
	*v.p = Level(s)
	return nil
}
func (v level) String() string { return string(*v.p) }
func (v level) toml() string   { return quoted(string(*v.p)) }
func (v level) allowed() string {
	return strings.Join(levelNames(), ", ") + fmt.Sprintf(", or a number from 1 to %d", MaxReplicas)
}

func levelNames() []string {
	return []string{"one", "two", "three", "quorum", "all", "local_one", "local_quorum", "each_quorum"}
}
