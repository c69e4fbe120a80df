package config

import (
	"fmt"
	"slices"
	"strings"
)

// readTLS reads what the directives say about the TLS of clients, beside the certificate.
func (t *translator) readTLS() {
	if t.value("tls-cert-file", "") == "" {
		t.refuse(t.last["tls-port"], "tls-cert-file is missing (server.tls_cert)")
	}
	t.readAuthClients()
	t.readTLSProtocols()
}

// noteTLSWithoutPort keeps the directives that restrict clients only beside tls-port.
func (t *translator) noteTLSWithoutPort() {
	for _, name := range []string{"tls-auth-clients", "tls-protocols"} {
		if d, given := t.last[name]; given {
			t.withoutPort = append(t.withoutPort, d)
		}
	}
}

// checkTLSWithoutPort refuses those directives if the node has TLS by settings of its own, which admit more clients.
func (c *Config) checkTLSWithoutPort() error {
	if c.Server.TLSCert == "" {
		return nil
	}
	var mistakes Errors
	for _, d := range c.redis.withoutPort {
		if remedy := c.lackOfRestriction(d); remedy != "" {
			mistakes = append(mistakes, &Error{Key: d.Name, Origin: d.Origin, Problem: "it needs tls-port; beside server.tls_cert, set " + remedy})
		}
	}
	return mistakes.orNil()
}

// lackOfRestriction returns the setting that would restrict clients as a directive does, or "" if none is missing.
func (c *Config) lackOfRestriction(d Directive) string {
	switch value := strings.ToLower(strings.Join(d.Args, " ")); {
	case d.Name == "tls-auth-clients" && value == "yes" && c.Server.TLSAuthClients != "yes":
		return `server.tls_auth_clients = "yes"`
	case d.Name == "tls-protocols" && value == "tlsv1.3" && c.Server.TLSMinVersion != "1.3":
		return `server.tls_min_version = "1.3"`
	}
	return ""
}

func (t *translator) readTLSProtocols() {
	if d, given := t.last["tls-protocols"]; given {
		switch named := strings.Fields(strings.ToLower(t.value(d.Name, ""))); {
		case len(named) == 0 || slices.Contains(named, "tlsv1.2"): // the default
		case slices.Contains(named, "tlsv1.3"):
			t.set(d, "server.tls_min_version", "1.3")
		default:
			t.refuse(d, "kvstore speaks TLS 1.2 and 1.3 (server.tls_min_version)")
		}
	}
}

// readAuthClients reads tls-auth-clients, which is yes by default.
func (t *translator) readAuthClients() {
	d, given := t.last["tls-auth-clients"]
	from, ca := t.first("tls-ca-cert-file", "tls-ca-cert-dir")
	if ca != "" {
		ca = within(t.value("dir", ""), ca)
	}
	switch mode := strings.ToLower(t.value("tls-auth-clients", "yes")); {
	case mode == "no": // a later CONFIG SET tls-auth-clients needs the authorities
		if _, err := ReadAuthorities(ca); err == nil {
			t.derive(from, "server.tls_ca", ca)
		}
		return
	case mode == "optional":
		t.derive(d, "server.tls_ca", ca, "server.tls_auth_clients", mode)
		if _, err := ReadAuthorities(ca); err != nil {
			t.derived[len(t.derived)-1].problem = fmt.Errorf("the check of certificates needs tls-ca-cert-file (server.tls_ca): %w", err)
		}
		return
	case given:
		t.set(d, "server.tls_auth_clients", mode)
	default:
		t.Defaults = append(t.Defaults, Setting{"server.tls_auth_clients", mode, "as Redis with tls-port"})
	}
	if ca != "" {
		t.set(from, "server.tls_ca", ca)
	}
}
