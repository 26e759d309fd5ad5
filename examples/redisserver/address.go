package main

import (
	"fmt"
	"net"
	"strconv"
	"strings"
)

// checkAddress says what is wrong with host:port, and shows the right form where it can be told.
func checkAddress(a string) error {
	if _, rest, ok := strings.Cut(a, "://"); ok {
		rest, _, _ = strings.Cut(rest, "/")
		return fmt.Errorf("%q: an address has no scheme: write %s", a, rest)
	}
	_, p, err := net.SplitHostPort(a)
	if err != nil {
		return fmt.Errorf("%q: %s", a, rightForm(a))
	}
	if _, err := strconv.ParseUint(p, 10, 16); err != nil {
		return fmt.Errorf("%q: %q is no port: choose 0 to 65535", a, p)
	}
	return nil
}

// rightForm says how to write what has no port, or cannot be divided.
func rightForm(a string) string {
	bare := strings.Trim(a, "[]")
	if i := strings.LastIndex(a, ":"); i > 0 && net.ParseIP(a[:i]) != nil && strings.Contains(a[:i], ":") {
		return "an IPv6 address stands in brackets: write " + net.JoinHostPort(a[:i], a[i+1:])
	}
	if _, err := strconv.ParseUint(a, 10, 16); err == nil {
		return "the host is missing: write 127.0.0.1:" + a + ", or the address of a host"
	}
	if strings.ContainsAny(a, ", ;") {
		return "one address is wanted, as host:port"
	}
	return "the port is missing: write " + net.JoinHostPort(bare, "PORT")
}

// checkAnnounced says why others cannot connect to an address that they are told.
func checkAnnounced(a string) error {
	if err := checkAddress(a); err != nil {
		return err
	}
	switch {
	case unspecified(a):
		return fmt.Errorf("%q: others cannot connect there: give a name or an address of this host, as HOST:%s", a, port(a))
	case port(a) == "0":
		return fmt.Errorf("%q: others cannot connect to port 0: give the one that they reach", a)
	}
	return nil
}

// unspecified reports whether an address means all of the machine's.
func unspecified(a string) bool {
	host, _, err := net.SplitHostPort(a)
	ip := net.ParseIP(host)
	return err == nil && (host == "" || ip != nil && ip.IsUnspecified())
}
