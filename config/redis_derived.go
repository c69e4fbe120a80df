package config

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvstore/config/textfile"
)

// derived is the settings that together give a directive its effect. They yield to the node's own settings.
type derived struct {
	from     Directive
	settings []Setting // the first one decides whether the node has its own
	problem  error     // a certificate or an authority that cannot be used; it refuses the start
}

// derive adds pairs of a key and a value.
func (t *translator) derive(d Directive, pairs ...string) {
	group := derived{from: d}
	for pair := range slices.Chunk(pairs, 2) {
		group.settings = append(group.settings, Setting{pair[0], pair[1], d.Origin})
	}
	t.derived = append(t.derived, group)
}

// warn notes that a directive lacks its effect.
func (r *Redis) warn(d Directive, why string) {
	r.warnings = append(slices.Clip(r.warnings), fmt.Sprintf("%s (%s) has no effect: %s", d.Name, d.Origin, why))
}

// Warnings says which directives and settings matter, but lack their effect on this node.
func (c *Config) Warnings() []string {
	all := slices.Clone(c.redis.warnings)
	for _, db := range c.Cache.EvictDatabases {
		if db >= c.Server.Databases {
			all = append(all, fmt.Sprintf("cache.evict_databases (%s) names database %d, but server.databases allows only 0 to %d",
				c.Origin("cache.evict_databases"), db, c.Server.Databases-1))
		}
	}
	return all
}

// derivedSettings returns the derived settings that apply beside the node's own.
func (r *Redis) derivedSettings(own []Setting) (all []Setting, _ error) {
	var mistakes Errors
	isOwn := func(s Setting) bool {
		return slices.ContainsFunc(own, func(o Setting) bool { return o.Key == s.Key && o.Value != "" })
	}
	for _, group := range r.derived {
		if isOwn(group.settings[0]) {
			continue
		}
		if group.problem != nil {
			mistakes = append(mistakes, &Error{Key: group.from.Name, Origin: group.from.Origin, Problem: group.problem.Error()})
		} else if _, err := Load(group.settings); err != nil {
			r.warn(group.from, err.Error())
		} else {
			all = append(all, group.settings...)
		}
	}
	return all, mistakes.orNil()
}

// first returns the first of some directives whose value is neither empty nor 0.
func (t *translator) first(names ...string) (d Directive, value string) {
	for _, name := range names {
		if value := t.value(name, ""); value != "" && value != "0" {
			return t.last[name], value
		}
	}
	return Directive{}, ""
}

func (t *translator) says(name, value string) bool {
	return strings.EqualFold(t.value(name, ""), value)
}

// deriveAll reads the directives of derivedFrom.
func (t *translator) deriveAll() {
	t.derivePeerTLS()
	t.deriveAnnounce()
	for _, name := range []string{"lua-time-limit", "busy-reply-threshold"} {
		if d, given := t.last[name]; given { // it only says when others get BUSY: the script goes on
			t.derive(d, "script.time_limit", "1h")
		}
	}
	for _, name := range []string{"replica-priority", "slave-priority"} {
		if t.says(name, "0") {
			t.derive(t.last[name], "sentinel.as_master", "false")
		}
	}
	if t.says("replica-announced", "no") {
		t.derive(t.last["replica-announced"], "sentinel.as_replica", "false")
	}
	if t.says("hide-user-data-from-log", "yes") {
		t.derive(t.last["hide-user-data-from-log"], "log.hide_keys", "true")
	}
}

// derivePeerTLS encrypts the connections between nodes, which take the place of replication and of the bus.
func (t *translator) derivePeerTLS() {
	d := t.last["tls-cluster"]
	if t.says("tls-replication", "yes") {
		d = t.last["tls-replication"]
	} else if !t.says("tls-cluster", "yes") {
		return
	}
	path := func(names ...string) string {
		_, value := t.first(names...)
		return within(t.value("dir", ""), value)
	}
	cert, key, ca := path("tls-cert-file"), path("tls-key-file"), path("tls-ca-cert-file", "tls-ca-cert-dir")
	_, err := textfile.ReadKeyPair(cert, key)
	if err == nil {
		_, err = ReadAuthorities(ca)
	}
	t.derive(d, "cluster.tls_cert", cert, "cluster.tls_key", key, "cluster.tls_ca", ca, "cluster.tls_mode", "adopt")
	if err != nil {
		t.derived[len(t.derived)-1].problem = fmt.Errorf("TLS between nodes needs tls-cert-file, tls-key-file and tls-ca-cert-file (cluster.tls_cert): %w", err)
	}
}

// ReadAuthorities reads the certificates of a PEM file, or of all such files in a directory.
func ReadAuthorities(path string) (*x509.CertPool, error) {
	pool, found := x509.NewCertPool(), false
	entries, err := os.ReadDir(path)
	if err != nil {
		b, err := textfile.Read(path)
		if err != nil {
			return nil, err
		}
		found = pool.AppendCertsFromPEM(b)
	}
	for _, entry := range entries {
		b, _ := textfile.Read(filepath.Join(path, entry.Name())) // such directories have other files too
		found = pool.AppendCertsFromPEM(b) || found
	}
	if !found {
		return nil, errors.New("it holds no certificate; use a PEM file with the authorities that sign the certificates")
	}
	return pool, nil
}

// deriveAnnounce makes server.announce of what Redis Cluster tells its clients, or a replica its Sentinels.
func (t *translator) deriveAnnounce() {
	hosts := []string{"cluster-announce-client-ipv4", "cluster-announce-client-ipv6", "cluster-announce-ip", "replica-announce-ip", "slave-announce-ip"}
	ports := []string{"cluster-announce-client-port", "cluster-announce-port", "replica-announce-port", "slave-announce-port"}
	if t.says("cluster-preferred-endpoint-type", "hostname") {
		hosts = slices.Insert(hosts, 0, "cluster-announce-hostname")
	} else if d, name := t.first("cluster-announce-hostname"); name != "" {
		t.warn(d, "a node announces one address; add cluster-preferred-endpoint-type hostname")
	}
	if t.usesTLS() {
		ports = slices.Insert(ports, 0, "cluster-announce-client-tls-port", "cluster-announce-tls-port")
	}
	d, address := t.first(hosts...)
	if at, port := t.first(ports...); port != "" {
		d, address = at, net.JoinHostPort(address, port)
	}
	if address != "" {
		t.derive(d, "server.announce", address)
	}
}

var (
	// bundledModules come with Redis 8, and packages load them whether or not they are used.
	bundledModules = []string{"redisearch", "redistimeseries"}
	// jsonModules are the names under which Redis and Valkey ship their JSON modules. Their commands are built in.
	jsonModules = []string{"rejson", "librejson", "redisjson", "json", "libjson", "valkey-json", "libvalkeyjson"}
	// valkeyBloomModules are the names of the module of Valkey for Bloom filters.
	valkeyBloomModules = []string{"libvalkey_bloom", "valkey_bloom", "valkey-bloom", "valkeybloom", "libvalkeybloom"}
)

func (t *translator) readModule(d Directive) {
	file := ""
	if len(d.Args) > 0 {
		file = filepath.Base(d.Args[0])
	}
	switch name, _, _ := strings.Cut(strings.ToLower(file), "."); {
	case slices.Contains(jsonModules, name):
	case name == "redisbloom":
		t.warn(d, "kvstore lacks the commands of "+file+", except those for Bloom filters")
	case slices.Contains(valkeyBloomModules, name):
		t.warn(d, "Bloom filters are built in, but those that "+file+" has stored cannot move to kvstore")
	case slices.Contains(bundledModules, name):
		t.warn(d, "kvstore lacks the commands of "+file)
	default:
		t.refuse(d, "kvstore has no modules, and no setting for them")
	}
}

// readRepeated reads the directives of which every line counts, except for users.
func (t *translator) readRepeated(directives []Directive) {
	var disabled []string
	for _, d := range directives {
		switch d.Name {
		case "rename-command":
			if len(d.Args) != 2 || d.Args[1] != "" {
				t.refuse(d, `commands keep their names; turn one off with "", or take rights away as in "user default on >PASSWORD ~* &* +@all -config" (server.users)`)
				continue
			}
			disabled = append(disabled, strings.ToLower(d.Args[0]))
		case "loadmodule":
			t.readModule(d)
		case "client-output-buffer-limit":
			t.readBufferLimits(d)
		}
	}
	if len(disabled) > 0 {
		t.set(t.last["rename-command"], "server.disabled_commands", strings.Join(disabled, ","))
	}
}

// readMinReplicas sets replication.w, which counts the master's copy too.
func (t *translator) readMinReplicas() {
	d, value := t.first("min-replicas-to-write", "min-slaves-to-write")
	if n, err := strconv.ParseUint(cmp.Or(value, "0"), 10, 8); err != nil {
		t.refuse(d, "want a number of replicas for replication.w")
	} else if n > 0 {
		t.set(d, "replication.w", strconv.Itoa(int(n)+1))
		t.minReplicas = d.Origin
	}
}

// keepMajority raises a replication.w from min-replicas-to-write to a majority. The directive asks for more
// safety, and with less than a majority, reads would miss writes.
func (c *Config) keepMajority() {
	if w, err := strconv.Atoi(string(c.Replication.W)); err == nil && c.Origin("replication.w") == c.redis.minReplicas {
		c.Replication.W = Level(strconv.Itoa(max(w, c.Replication.N/2+1)))
	}
}
