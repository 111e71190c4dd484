// Package home gives each machine its own directories in ~/.lockstep, because several machines may share a home
// directory over NFS.
//
//	user/            the user's identity, for all machines
//	worker/          belongs to the machine that used it first, whose name is in its file "machine"
//	worker@lab2/     the worker directory of another machine, here lab2
//	nodes/lab2/      the data of a machine's coordinators and workers that run without --data-dir
//	origins/         records what each output file with a default name was made from; see outfile.Origin
//
// The directory cluster/ follows the same rules as worker/. A machine is identified by its host name, because cloned
// disks share a machine ID. A machine that was renamed can take its directory back with [Home.Reclaim], which writes
// the new name to the file "machine". Directories from release 0.4 have no such file, so their owner is inferred from
// their certificates.
package home

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/connection/address"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// These are the kinds of directories in ~/.lockstep. Each constant is also the directory's default name.
const (
	Worker  = "worker"
	Cluster = "cluster"
	User    = "user"
)

// ownerFile is the name of the file that records which machine owns a directory.
const ownerFile = "machine"

// Home is ~/.lockstep as one machine sees it.
type Home struct {
	Dir     string
	Machine string
	// WorkerName is the name that the user has given the worker, if any.
	WorkerName string
}

// Open returns the current user's ~/.lockstep directory, as seen from this machine.
func Open() (Home, error) {
	dir, err := join.Home("")
	return Home{Dir: dir, Machine: machine()}, err
}

// machine returns a stable name for this machine, usually its host name.
func machine() string {
	name, _ := os.Hostname()      // Ignore the error: an empty host name is handled below.
	if runtime.GOOS == "darwin" { // On macOS the host name changes with the network, so prefer the LocalHostName setting.
		if local, err := exec.Command("/usr/sbin/scutil", "--get", "LocalHostName").Output(); err == nil {
			name = strings.TrimSpace(string(local))
		}
	}
	if Anonymous(name) {
		id, _ := os.ReadFile("/etc/machine-id") // Ignore the error: only some systems have this file.
		return fmt.Sprintf("localhost-%.4x", sha256.Sum256(id))
	}
	return stableName(name)
}

// Anonymous reports whether a host name is a placeholder, such as "localhost", that does not identify a machine.
func Anonymous(host string) bool {
	return slices.Contains([]string{"", "(none)", "localhost", "localhost.localdomain"}, host)
}

// stableName replaces the random host name that Docker gives each container with the fixed name "container". A
// recreated container thus still owns the directories on its volume. Other host names are returned unchanged.
func stableName(host string) string {
	return regexp.MustCompile(`^[0-9a-f]{12}$`).ReplaceAllString(strings.TrimSpace(host), "container")
}

// Suffix returns the machine's name in a form that is safe to use in file names and service names.
func (h Home) Suffix() string {
	clean := regexp.MustCompile(`[^a-z0-9.-]`).ReplaceAllString(h.Machine, "_")
	if clean != h.Machine {
		clean += fmt.Sprintf("-%.4x", sha256.Sum256([]byte(h.Machine)))
	}
	return clean
}

// Nodes returns the parent directory of the default data directories of this machine's coordinators and workers. The
// directory may not exist. Its path contains the machine's name and needs no [Home.Claim], so any number of processes
// may start at once.
func (h Home) Nodes() string { return filepath.Join(h.Dir, "nodes", h.Suffix()) }

// Find returns the path of this machine's directory of the given kind, such as [Worker]. The directory may not exist.
// Find does not modify anything.
func (h Home) Find(kind string) string {
	first := filepath.Join(h.Dir, kind)
	further := first + "@" + h.Suffix()
	if _, err := os.Lstat(further); err == nil {
		return further
	}
	// A machine that was renamed may own a directory that still has its old name.
	for _, name := range h.folders(kind) {
		if owner, named := h.owner(name); named && owner == h.Machine {
			return filepath.Join(h.Dir, name)
		}
	}
	if _, err := os.Readlink(first); err == nil {
		if _, err := os.Stat(first); errors.Is(err, fs.ErrNotExist) {
			// The directory is a dangling symbolic link, which means that it points to the local disk of another
			// machine. Use the directory with this machine's name as a suffix instead.
			return further
		}
	}
	if owner, named := h.owner(kind); named && owner != h.Machine || !named && !h.createdHere(kind) {
		return further
	}
	return first
}

// folders returns the names of all machines' directories of the given kind in ~/.lockstep, such as worker and
// worker@lab2.
func (h Home) folders(kind string) (names []string) {
	entries, _ := os.ReadDir(h.Dir) // Ignore the error: ~/.lockstep may not exist yet.
	for _, e := range entries {
		if e.Name() == kind || strings.HasPrefix(e.Name(), kind+"@") {
			names = append(names, e.Name())
		}
	}
	return names
}

// Reclaim lets a renamed machine take back its directory of the given kind. It records this machine as the owner of the
// first directory that the callback accepts. It does nothing if the machine already has such a directory.
func (h Home) Reclaim(kind string, own func(dir string) bool) error {
	if _, err := os.Stat(h.Find(kind)); err == nil {
		return nil
	}
	for _, name := range h.folders(kind) {
		if dir := filepath.Join(h.Dir, name); own(dir) {
			return atomicfile.Write(filepath.Join(dir, ownerFile), atomicfile.Bytes([]byte(h.Machine+"\n")))
		}
	}
	return nil
}

// Joined returns the directory of the worker that has joined a cluster from this machine. Unlike [Home.Find], it falls
// back to a directory from release 0.4, which records no owner, even if the worker in that directory is not named after
// this machine.
func (h Home) Joined() string {
	dir := h.Find(Worker)
	if _, named := h.owner(Worker); !named && identity(dir) == nil {
		return filepath.Join(h.Dir, Worker)
	}
	return dir
}

// Claim is like [Home.Find], but also creates the directory and records this machine as its owner, so that no other
// machine uses it.
func (h Home) Claim(kind string) (string, error) {
	dir := h.Find(kind)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("%w; set LOCKSTEP_HOME to use a directory other than %s", err, h.Dir)
	}
	// A directory with this machine's suffix needs no owner file, because no other machine uses that name.
	if filepath.Base(dir) != kind {
		return dir, nil
	}
	path := filepath.Join(dir, ownerFile)
	// Exclusive creation is atomic on NFS, even on mounts without file locks.
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) && h.Find(kind) != dir {
		// Another machine claimed the directory first. Try again, which now picks a directory with this machine's suffix.
		return h.Claim(kind)
	}
	if err == nil {
		_, err = fmt.Fprintln(f, h.Machine)
		if errors.Join(err, f.Close()) != nil {
			_ = os.Remove(path) // Remove the incomplete file, but do not fail: a node must be able to start on a full disk.
		}
	}
	return dir, nil
}

// Foreign returns a note for the user if the default directory of the given kind belongs to another machine. It returns
// "" if this machine uses the default directory, or has already created its own.
func (h Home) Foreign(kind string) string {
	first, dir := filepath.Join(h.Dir, kind), h.Find(kind)
	if _, err := os.Stat(dir); dir == first || err == nil {
		return ""
	}
	return fmt.Sprintf("%s belongs to another machine, so this one uses %s. If this machine has only been renamed, write %q into %s and remove the new folder",
		first, dir, h.Machine, filepath.Join(first, ownerFile))
}

// MarkUser records that the user's identity comes from a cluster on this machine.
func (h Home) MarkUser() error {
	return atomicfile.WritePrivate(filepath.Join(h.Dir, User, ownerFile), []byte(h.Machine+"\n"))
}

// ForeignUser reports whether the user's identity comes from a cluster on another machine, as recorded by
// [Home.MarkUser].
func (h Home) ForeignUser() bool {
	owner, named := h.owner(User)
	return named && owner != h.Machine
}

// owner returns the name of the machine that owns a directory, and whether the directory records an owner at all.
func (h Home) owner(folder string) (name string, named bool) {
	text, err := os.ReadFile(filepath.Join(h.Dir, folder, ownerFile))
	return strings.TrimSpace(string(text)), err == nil
}

// createdHere guesses whether this machine created the default directory of the given kind, when the directory records
// no owner. It returns true if the directory contains no certificate, or a certificate that was issued to this machine.
func (h Home) createdHere(kind string) bool {
	dir := filepath.Join(h.Dir, kind)
	if kind == Worker {
		id := identity(dir)
		return id == nil || h.isNamed(id.Record().Name) || h.isNamed(regexp.MustCompile(`-\d+$`).ReplaceAllString(id.Record().Name, ""))
	}
	entries, _ := os.ReadDir(dir) // Ignore the error: the directory may not exist.
	for _, e := range entries {
		if id := identity(filepath.Join(dir, e.Name())); id != nil && strings.HasPrefix(e.Name(), "c") {
			// Ignore the error: the coordinator replaces a damaged certificate.
			text, _ := os.ReadFile(id.Security(secure.Config{}).Cert)
			certs := secure.Certificates(text)
			return len(certs) == 0 || slices.ContainsFunc(certs[0].DNSNames, h.isNamed) || address.IsOwn(id.Record().Coordinators[0])
		}
	}
	return true
}

// isNamed reports whether a name from a certificate refers to this machine or to its worker.
func (h Home) isNamed(name string) bool {
	return stableName(name) == h.Machine || name == join.CleanName(h.Machine) || name == join.CleanName(h.WorkerName) ||
		Anonymous(name) && strings.HasPrefix(h.Machine, "localhost-") || runtime.GOOS == "darwin"
}

func identity(dataDir string) *join.Identity {
	// Ignore the error: the node that uses this directory reports a damaged identity.
	id, _ := join.Load(join.NodeDir(dataDir))
	return id
}
