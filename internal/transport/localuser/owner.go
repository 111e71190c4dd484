package localuser

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

const (
	tablesDir = "/proc/net"
	// noPeer is the remote address under which the tables list a listening socket.
	noPeer = "0.0.0.0:0"
	// ownCluster is the advice for a user who has run into somebody else's cluster.
	ownCluster = "start a cluster of your own on a free port, as in `lockstep up --listen 127.0.0.1:7600`; your commands then use it"
)

// Supported reports whether this system reveals the owners of sockets. Some sandboxes imitate Linux without doing so,
// which is why Supported tries it.
func Supported() bool {
	if runtime.GOOS != "linux" {
		return false
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return false
	}
	defer l.Close()
	_, ok := Owner(os.DirFS(tablesDir), l.Addr().String(), noPeer)
	return ok
}

// PortError explains why a node could not listen at an address, if another user's program listens there. Otherwise it
// returns nil.
func PortError(address string) error {
	uid, ok := Owner(os.DirFS(tablesDir), address, noPeer)
	if !ok || uid == os.Geteuid() {
		return nil
	}
	return fmt.Errorf("a program run by %s already listens at %s: %s", describe(uid), address, ownCluster)
}

func describe(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return "the user " + u.Username
	}
	return fmt.Sprint("the user with uid ", uid)
}

// ByOwner wraps a listener on loopback, so that it accepts only connections from the current user, from root, and from
// the members of the named group, if that name is not empty. Other users get an error that explains the refusal, over
// gRPC or HTTP. Call it only if [Supported] returns true.
func ByOwner(l net.Listener, group string) *Listener {
	return byOwner(l, os.DirFS(tablesDir), os.Geteuid(), group)
}

func byOwner(l net.Listener, tables fs.FS, owner int, group string) *Listener {
	served := describe(owner) + ", who can share it by restarting it with --private=false"
	if group != "" {
		served = fmt.Sprintf("the members of the group %s, to which root can add you with `usermod -aG %s USER`", group, group)
	}
	message := fmt.Sprintf("the lockstep node at %s serves only %s. You can also %s", l.Addr(), served, ownCluster)

	check := func(ctx context.Context, conn net.Conn) (net.Conn, bool) {
		uid, known := Owner(tables, conn.RemoteAddr().String(), conn.LocalAddr().String())
		if !known {
			return nil, false // Usually the client has already gone. If not, it sees a broken connection and tries again.
		}
		return conn, uid == owner || uid == 0 || group != "" && isMember(ctx, uid, group)
	}
	return newListener(l, check, func(w http.ResponseWriter, r *http.Request) { refuse(w, r, permissionDenied, message) })
}

// isMember reports whether a user belongs to the named group. It asks the program id, because without cgo the package
// os/user does not know the users of a directory service such as LDAP.
func isMember(ctx context.Context, uid int, group string) bool {
	// Ignore the error: id also fails if just one of the groups has no name, and it prints nothing for an unknown user.
	names, _ := exec.CommandContext(ctx, "id", "--groups", "--name", "--zero", strconv.Itoa(uid)).Output()
	return slices.Contains(strings.Split(string(names), "\x00"), group)
}
