package gossip

import (
	"fmt"
	"log"
	"net"
	"strconv"

	"github.com/hashicorp/memberlist"

	"kvstore/resp/listen"
)

// configureAddresses sets the addresses of c and listens, unless a transport was given.
func configureAddresses(c *memberlist.Config, o *Options, logger *log.Logger) error {
	var bound []*net.UDPAddr
	for _, addr := range listen.Split(o.Bind) {
		at, err := resolve(addr)
		if err != nil {
			return fmt.Errorf("gossip address %q: %w", addr, err)
		}
		bound = append(bound, at)
	}
	if len(bound) == 0 {
		return fmt.Errorf("gossip address %q: no address to listen on", o.Bind)
	}
	advertised := *bound[0]
	if o.Advertise != "" {
		at, err := resolve(o.Advertise)
		if err != nil {
			return fmt.Errorf("advertised gossip address %q: %w", o.Advertise, err)
		}
		advertised = *at
	}
	if advertised.IP.IsUnspecified() {
		return fmt.Errorf("gossip address %q is every address: say which one others reach", o.Bind)
	}
	c.BindAddr, c.BindPort = bound[0].IP.String(), bound[0].Port
	c.AdvertiseAddr, c.AdvertisePort = advertised.IP.String(), advertised.Port
	if o.Transport != nil {
		c.Transport = o.Transport
		return nil
	}
	all, err := listenAll(bound, logger)
	if err != nil {
		return err
	}
	c.BindPort = all[0].GetAutoBindPort()
	if c.AdvertisePort == 0 {
		c.AdvertisePort = c.BindPort
	}
	c.Transport = all[0]
	if len(all) > 1 {
		c.Transport = newMultiTransport(bound, all)
	}
	return nil
}

// listenAll creates the transport that memberlist would create, for each address. So the error can
// name the address, and a port that was 0 is known.
func listenAll(bound []*net.UDPAddr, logger *log.Logger) (all []*memberlist.NetTransport, err error) {
	for _, at := range bound {
		t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{at.IP.String()}, BindPort: at.Port, Logger: logger})
		if err != nil {
			for _, t := range all {
				_ = t.Shutdown() // it never fails
			}
			return nil, fmt.Errorf("listen for gossip on %s: %w", at, err)
		}
		all = append(all, t)
	}
	return all, nil
}

// resolve resolves host:port to the single IP address that memberlist needs. An empty host means
// every address.
func resolve(addr string) (*net.UDPAddr, error) {
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("port %q is not a number from 0 to 65535", service)
	}
	at := &net.UDPAddr{IP: net.IPv4zero, Port: int(port)}
	if host == "" {
		return at, nil
	}
	if at.IP = net.ParseIP(host); at.IP != nil {
		return at, nil
	}
	resolved, err := net.ResolveIPAddr("ip", host)
	if err != nil {
		return nil, err
	}
	at.IP = resolved.IP
	return at, nil
}
