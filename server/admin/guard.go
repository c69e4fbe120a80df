package admin

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Guard rejects requests from untrusted sources. It allows metrics and health checks for everyone.
type Guard struct {
	// On reports whether the guard is active. Names apply to the data of the console in any case.
	On func() bool
	// Trusts reports whether a client at this address may make changes and read profiles.
	Trusts func(from netip.Addr) bool
	// Names are the host names of the server, besides localhost. Requests for other names are
	// rejected. This stops DNS rebinding: a web page whose host name resolves to this server for a
	// moment could otherwise use a trusted browser.
	Names []string
}

// wrap returns a handler that passes only accepted requests to next.
func (g *Guard) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if why := g.rejection(r); why != "" {
			refuse(w, r, http.StatusForbidden, why)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// rejection returns why a request is rejected, or "".
func (g *Guard) rejection(r *http.Request) string {
	if isProbe(r.URL.Path) {
		return ""
	}
	if !g.On() && !strings.HasPrefix(r.URL.Path, overviewPath) {
		return ""
	}
	if host := hostOf(r.Host); !g.isNamed(host) {
		return "unknown host name " + host + "; use the node's address, or add the name to admin.names"
	}
	if isRead(r) && !strings.HasPrefix(r.URL.Path, "/debug/") {
		return ""
	}
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err == nil && g.Trusts(from.Addr().Unmap().WithZone("")) {
		return ""
	}
	return "only this machine may make changes and read profiles; send the request from there, or add " + hostOf(r.RemoteAddr) + " to admin.allow"
}

// hostOf returns the host of an address with or without a port.
func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return strings.Trim(addr, "[]")
}

func (g *Guard) isNamed(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	_, err := netip.ParseAddr(host)
	return err == nil || host == "localhost" || strings.HasSuffix(host, ".localhost") || slices.Contains(g.Names, host)
}
