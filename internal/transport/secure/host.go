package secure

import (
	"net"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"
)

// KnownHost reports whether the Host header of an HTTP request is acceptable. It must be an IP address, localhost, or
// one of the given names, with an optional port. This check prevents DNS rebinding, in which a malicious website points
// its own name at a server that only the victim's machine can reach.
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

// asciiHost converts a non-ASCII host name to punycode, as certificates and browsers require. It returns "" if the name
// cannot be converted.
func asciiHost(name string) string {
	if !strings.ContainsFunc(name, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return name
	}
	// Turning off StrictDomainName allows underscores.
	ascii, err := idna.New(idna.MapForLookup(), idna.StrictDomainName(false)).ToASCII(name)
	if err != nil || !utf8.ValidString(name) {
		return ""
	}
	return ascii
}

// HostNames returns the names under which a server may be addressed: the aliases, the host of its advertised host:port,
// and this machine's host name.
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
