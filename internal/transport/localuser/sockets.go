// Package localuser keeps the other users of a machine out of a server on loopback that has no TLS.
//
// Linux lists the owner of every socket in /proc/net. A server can therefore tell its clients apart without any secret,
// and its own user can call it with any tool ([ByOwner]). Other systems have no such list, so there the server writes a
// token to a file that only its user can read ([ByToken]), and clients present it when they connect ([Dial]).
package localuser

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io/fs"
	"net/netip"
	"strconv"
	"strings"
)

// Owner returns the ID of the user who owns the TCP socket with the given local and remote addresses. The tables are
// those in Linux's /proc/net.
func Owner(tables fs.FS, local, remote string) (uid int, ok bool) {
	if uid, ok = lookUp(tables, local, remote); ok {
		return uid, true
	}
	return lookUp(tables, local, remote) // A row can be missed if the table changes while it is read.
}

func lookUp(tables fs.FS, local, remote string) (uid int, ok bool) {
	for _, name := range []string{"tcp", "tcp6"} { // An IPv6 socket can connect to an IPv4 address.
		f, err := tables.Open(name)
		if err != nil {
			continue
		}
		defer f.Close()
		ends := " " + tableAddress(local, name == "tcp6") + " " + tableAddress(remote, name == "tcp6") + " "
		for rows := bufio.NewScanner(f); rows.Scan(); {
			if !strings.Contains(rows.Text(), ends) {
				continue
			}
			const user, inode = 7, 9
			// Skip closed sockets, which have no inode and are listed as belonging to root.
			if row := strings.Fields(rows.Text()); len(row) > inode && row[inode] != "0" {
				uid, err := strconv.Atoi(row[user])
				return uid, err == nil
			}
		}
	}
	return 0, false
}

// tableAddress formats a host:port address as it appears in /proc/net/tcp or /proc/net/tcp6.
func tableAddress(address string, v6 bool) (text string) {
	a, err := netip.ParseAddrPort(address)
	if err != nil {
		return "invalid"
	}
	ip := a.Addr().AsSlice()
	if mapped := a.Addr().As16(); v6 {
		ip = mapped[:]
	}
	for ; len(ip) > 0; ip = ip[4:] {
		text += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(ip))
	}
	return fmt.Sprintf("%s:%04X", text, a.Port())
}
