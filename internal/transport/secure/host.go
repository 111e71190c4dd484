package secure

import (
	"net"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"
)

// KnownHost reports whether a request over HTTP may name this host, with or without a port, as the
// server: an IP address, localhost, or one of names. A web site can point its own name to the
// address of a server that only this machine reaches (DNS rebinding); its requests fail here.
func KnownHost(host string, names []string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return strings.EqualFold(host, "localhost") || net.ParseIP(host) != nil ||
		slices.ContainsFunc(names, func(n string) bool {
			return strings.EqualFold(n, host) || host != "" && strings.EqualFold(asciiHost(n), host)
		})
}

// asciiHost returns a host name as certificates and browsers spell it: in punycode unless it is ASCII.
// It returns "" if the name has no such spelling.
func asciiHost(name string) string {
	if !strings.ContainsFunc(name, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return name
	}
	ascii, err := idna.New(idna.MapForLookup(), idna.StrictDomainName(false)).ToASCII(name) // which allows underscores
	if err != nil || !utf8.ValidString(name) {
		return ""
	}
	return ascii
}

// HostNames returns the names of a server that others reach at the address host:port, or by
// one of the aliases.
func HostNames(advertised string, aliases ...string) []string {
	names := slices.Clone(aliases)
	if host, _, err := net.SplitHostPort(advertised); err == nil && host != "" {
		names = append(names, host)
	}
	if name, err := os.Hostname(); err == nil && name != "" {
		names = append(names, name)
	}
	return names
}
