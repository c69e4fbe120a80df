package config

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"kvstore/resp/listen"
)

// Load applies the sources over the defaults in order, and validates the result. If there are
// errors, it returns all of them as Errors. The profile is that of a new cluster; see Config.Under.
func Load(sources ...[]Setting) (*Config, error) {
	c := Default()
	c.origins = make(map[string]string)
	var mistakes Errors
	for _, s := range slices.Concat(sources...) {
		if err := c.apply(s); err != nil {
			mistakes = append(mistakes, err)
		}
	}
	c.beginProfile()
	if len(mistakes) == 0 {
		c.sumPerDC()
		mistakes = c.validate()
	}
	if err := mistakes.orNil(); err != nil {
		return nil, err
	}
	if c.Node.Name == "" {
		name, err := os.Hostname()
		if err != nil {
			return nil, Errors{{Key: "node.name", Problem: "the host has no name: " + err.Error(), Allowed: "1 to 64 bytes of text"}}
		}
		c.Node.Name = name[:min(len(name), 64)]
	}
	return c, nil
}

func (c *Config) apply(s Setting) *Error {
	f, ok := lookup(s.Key)
	if !ok {
		return unknownKey(s.Key, s.Origin)
	}
	v := f.at(c)
	if err := v.parse(s.Value); err != nil {
		return &Error{Key: s.Key, Value: f.mask(strconv.Quote(s.Value)), Origin: s.Origin, Problem: err.Error(), Allowed: v.allowed()}
	}
	c.origins[s.Key] = s.Origin
	return nil
}

// mask masks the value of a secret field.
func (f Field) mask(value string) string {
	if f.Secret && value != "" && value != `""` {
		return "********"
	}
	return value
}

// sumPerDC sets replication.n to the sum of replication.per_dc, if that is set.
func (c *Config) sumPerDC() {
	if len(c.Replication.PerDC) > 0 {
		c.Replication.N = 0
	}
	for _, dc := range c.Replication.PerDC {
		c.Replication.N += dc.N
	}
}

// validate checks rules that involve several settings.
func (c *Config) validate() Errors {
	var mistakes Errors
	refuse := func(key, problem, allowed string) {
		f, _ := lookup(key)
		mistakes = append(mistakes, &Error{Key: key, Value: f.mask(strconv.Quote(c.Text(key))), Origin: c.Origin(key), Problem: problem, Allowed: allowed})
	}
	for _, key := range []string{"replication.r", "replication.w"} {
		if n, err := strconv.Atoi(c.Text(key)); err == nil && n > c.Replication.N {
			refuse(key, fmt.Sprintf("more than the %d replicas", c.Replication.N), fmt.Sprintf("up to replication.n = %d", c.Replication.N))
		}
	}
	if (c.Server.TLSCert == "") != (c.Server.TLSKey == "") {
		refuse("server.tls_cert", "server.tls_cert and server.tls_key go together", "both or neither")
	}
	if c.Server.TLSAuthClients != "no" && c.Server.TLSCA == "" {
		refuse("server.tls_auth_clients", "certificates of clients need the authorities that sign them", "no, or together with server.tls_ca (tls-ca-cert-file)")
	}
	if c.Server.TLSAuthClients == "yes" && c.Server.TLSCert == "" {
		refuse("server.tls_auth_clients", "without TLS no client shows a certificate", "no, or together with server.tls_cert")
	}
	if (c.Admin.TLSCert == "") != (c.Admin.TLSKey == "") {
		refuse("admin.tls_cert", "admin.tls_cert and admin.tls_key go together", "both or neither")
	}
	if cert, key, ca := c.Cluster.TLSCert, c.Cluster.TLSKey, c.Cluster.TLSCA; (cert == "") != (key == "") || (cert == "") != (ca == "") {
		refuse("cluster.tls_cert", "cluster.tls_cert, cluster.tls_key and cluster.tls_ca go together", "all or none")
	}
	c.validatePasswords(refuse)
	if c.Cluster.Secret == "" && c.Cluster.SecretSecond != "" {
		refuse("cluster.secret_second", "given without cluster.secret", "only together with cluster.secret")
	}
	if size, named := c.Cluster.InitialSize, len(c.Cluster.Join); size == 1 || size > 0 && (named == 0 || size < named) {
		refuse("cluster.initial_size", fmt.Sprintf("cluster.join has %d addresses", named), "0, or the number of nodes that create the cluster together; a single node creates one without cluster.join")
	}
	if after := c.Cluster.RemoveAfter; after > 0 && after < time.Second {
		refuse("cluster.remove_after", "shorter than a restart", "0, or at least 1s")
	}
	c.validateClients(refuse)
	listeners := Listeners()
	for i, key := range listeners {
		for _, earlier := range listeners[:i] {
			if overlap(listen.Split(c.Text(key)), listen.Split(c.Text(earlier))) {
				refuse(key, "the same address as "+earlier, "an address of its own")
			}
		}
	}
	return mistakes
}

// Listeners returns the keys of the settings that are TCP addresses to listen on.
func Listeners() []string {
	return []string{"server.listen", "server.listen_single", "server.listen_plain", "sentinel.listen", "cluster.gossip", "cluster.rpc", "admin.listen"}
}

// validateClients checks that each kind of client has an address that serves it.
func (c *Config) validateClients(refuse func(key, problem, allowed string)) {
	redirects, single := c.Server.Routing == "redirect", c.Server.Appear == "single"
	if c.Server.Listen == "" && (c.Server.Unixsocket == "" || redirects || c.Sentinel.Listen != "") {
		refuse("server.listen", "not HOST:PORT", "HOST:PORT, or empty if all clients use server.unixsocket")
	}
	if redirects && single {
		refuse("server.routing", "a single Redis does not redirect", "proxy, or server.appear = cluster with server.listen_single")
	}
	if redirects && c.Sentinel.Listen != "" && c.Server.ListenSingle == "" {
		refuse("sentinel.listen", "clients of Sentinel do not follow redirects", "together with server.listen_single, or with server.routing = proxy")
	}
	earlier := c.Server.Listen
	for _, key := range []string{"server.listen_single", "server.listen_plain"} {
		for _, addr := range listen.Split(c.Text(key)) {
			if len(listen.Split(earlier+","+addr)) <= len(listen.Split(earlier)) {
				refuse(key, "a wildcard address has the same port", "a port of its own")
			}
		}
		earlier += "," + c.Text(key)
	}
}

// overlap reports whether two lists of listen addresses have an element in common.
func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(addr string) bool {
		_, port, err := net.SplitHostPort(addr)
		return err == nil && port != "0" && slices.Contains(b, addr)
	})
}
