// Package home gives each machine folders of its own in ~/.lockstep, which machines may share over NFS.
//
//	user/            the user's identity, for all machines
//	worker/          belongs to the machine that used it first, whose name is in its file "machine"
//	worker@lab2/     that of any other machine
//	nodes/lab2/      the data of a machine's coordinators and workers that run without --data-dir
//	origins/         which data each model file with a default name is from; see outfile.DerivedModel
//
// cluster/ has the rules of worker/. A machine is known by its host name, because cloned disks share a machine ID.
// One that was renamed can Reclaim its folder, whose file "machine" then has the new name.
// Folders of release 0.4 name no machine; their certificates tell whose they are.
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

	"github.com/lockstep-ml/lockstep/internal/app/address"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// The kinds of folders.
const (
	Worker  = "worker"
	Cluster = "cluster"
	User    = "user"
)

// ownerFile is the file with the name of a folder's machine.
const ownerFile = "machine"

// Home is ~/.lockstep as one machine sees it.
type Home struct {
	Dir     string
	Machine string
	// WorkerName is the name that the user has given the worker, if any.
	WorkerName string
}

// Open returns the home of this user on this machine.
func Open() (Home, error) {
	dir, err := join.Home("")
	return Home{Dir: dir, Machine: machine()}, err
}

// machine returns a name of this machine that lasts.
func machine() string {
	name, _ := os.Hostname()      // it may have none
	if runtime.GOOS == "darwin" { // where the host name follows the network
		if local, err := exec.Command("/usr/sbin/scutil", "--get", "LocalHostName").Output(); err == nil {
			name = strings.TrimSpace(string(local))
		}
	}
	if Anonymous(name) {
		id, _ := os.ReadFile("/etc/machine-id") // other systems lack it
		return fmt.Sprintf("localhost-%.4x", sha256.Sum256(id))
	}
	return lasting(name)
}

// Anonymous reports whether a host name is one that machines have before they get their own.
func Anonymous(host string) bool {
	return slices.Contains([]string{"", "(none)", "localhost", "localhost.localdomain"}, host)
}

// lasting replaces the host name that Docker draws for each container, whose volume must stay its own.
func lasting(host string) string {
	return regexp.MustCompile(`^[0-9a-f]{12}$`).ReplaceAllString(strings.TrimSpace(host), "container")
}

// Suffix returns the machine's name in a form that is fit for files and services.
func (h Home) Suffix() string {
	clean := regexp.MustCompile(`[^a-z0-9.-]`).ReplaceAllString(h.Machine, "_")
	if clean != h.Machine {
		clean += fmt.Sprintf("-%.4x", sha256.Sum256([]byte(h.Machine)))
	}
	return clean
}

// Nodes returns the folder for the default data directories of this machine's daemons, which may not exist.
// It needs no Claim, so any number of processes may start at once.
func (h Home) Nodes() string { return filepath.Join(h.Dir, "nodes", h.Suffix()) }

// Find returns this machine's folder of a kind, which may not exist. It changes nothing.
func (h Home) Find(kind string) string {
	first := filepath.Join(h.Dir, kind)
	further := first + "@" + h.Suffix()
	if _, err := os.Lstat(further); err == nil {
		return further
	}
	for _, name := range h.folders(kind) {
		if owner, named := h.owner(name); named && owner == h.Machine {
			return filepath.Join(h.Dir, name)
		}
	}
	if _, err := os.Readlink(first); err == nil {
		if _, err := os.Stat(first); errors.Is(err, fs.ErrNotExist) { // a link to the disk of another machine
			return further
		}
	}
	if owner, named := h.owner(kind); named && owner != h.Machine || !named && !h.wrote(kind) {
		return further
	}
	return first
}

// folders returns the names of all machines' folders of a kind.
func (h Home) folders(kind string) (names []string) {
	entries, _ := os.ReadDir(h.Dir) // it may not exist
	for _, e := range entries {
		if e.Name() == kind || strings.HasPrefix(e.Name(), kind+"@") {
			names = append(names, e.Name())
		}
	}
	return names
}

// Reclaim gives this machine, unless it has a folder of a kind, the first one for which own is true.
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

// Joined returns the folder of the worker that has joined on this machine. That may be a folder of release 0.4
// whose worker has another name than any machine.
func (h Home) Joined() string {
	dir := h.Find(Worker)
	if _, named := h.owner(Worker); !named && identity(dir) == nil {
		return filepath.Join(h.Dir, Worker)
	}
	return dir
}

// Claim is Find, but creates the folder and keeps other machines out of it.
func (h Home) Claim(kind string) (string, error) {
	dir := h.Find(kind)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("%w; LOCKSTEP_HOME names another place than %s", err, h.Dir)
	}
	if filepath.Base(dir) != kind {
		return dir, nil
	}
	path := filepath.Join(dir, ownerFile)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644) // atomic on NFS, also without locks
	if errors.Is(err, fs.ErrExist) && h.Find(kind) != dir {               // another machine was faster
		return h.Claim(kind)
	}
	if err == nil {
		if _, err = fmt.Fprintln(f, h.Machine); errors.Join(err, f.Close()) != nil {
			_ = os.Remove(path) // nodes also start on a full disk
		}
	}
	return dir, nil
}

// Foreign explains why this machine does not use the first folder of a kind, until it has a folder of its own.
// Otherwise it returns "".
func (h Home) Foreign(kind string) string {
	first, dir := filepath.Join(h.Dir, kind), h.Find(kind)
	if _, err := os.Stat(dir); dir == first || err == nil {
		return ""
	}
	return fmt.Sprintf("%s belongs to another machine, so this one uses %s. If it is this machine's, under a former name, write %q into %s and remove the new folder",
		first, dir, h.Machine, filepath.Join(first, ownerFile))
}

// MarkUser records that the user's identity comes from a cluster on this machine.
func (h Home) MarkUser() error {
	return atomicfile.WritePrivate(filepath.Join(h.Dir, User, ownerFile), []byte(h.Machine+"\n"))
}

// ForeignUser reports whether another machine was the last to call MarkUser.
func (h Home) ForeignUser() bool {
	owner, named := h.owner(User)
	return named && owner != h.Machine
}

// owner returns the machine that a folder names.
func (h Home) owner(folder string) (name string, named bool) {
	text, err := os.ReadFile(filepath.Join(h.Dir, folder, ownerFile))
	return strings.TrimSpace(string(text)), err == nil
}

// wrote reports whether the first folder of a kind has no certificate, or one of this machine.
func (h Home) wrote(kind string) bool {
	dir := filepath.Join(h.Dir, kind)
	if kind == Worker {
		id := identity(dir)
		return id == nil || h.isNamed(id.Record().Name) || h.isNamed(regexp.MustCompile(`-\d+$`).ReplaceAllString(id.Record().Name, ""))
	}
	entries, _ := os.ReadDir(dir) // it may not exist
	for _, e := range entries {
		if id := identity(filepath.Join(dir, e.Name())); id != nil && strings.HasPrefix(e.Name(), "c") {
			text, _ := os.ReadFile(id.Security(secure.Config{}).Cert) // the coordinator replaces a damaged one
			certs := secure.Certificates(text)
			return len(certs) == 0 || slices.ContainsFunc(certs[0].DNSNames, h.isNamed) || address.IsOwn(id.Record().Coordinators[0])
		}
	}
	return true
}

// isNamed reports whether a name in a certificate stands for this machine or its worker.
func (h Home) isNamed(name string) bool {
	return lasting(name) == h.Machine || name == join.CleanName(h.Machine) || name == join.CleanName(h.WorkerName) ||
		Anonymous(name) && strings.HasPrefix(h.Machine, "localhost-") || runtime.GOOS == "darwin"
}

func identity(dataDir string) *join.Identity {
	id, _ := join.Load(join.NodeDir(dataDir)) // its node reports a damaged one
	return id
}
