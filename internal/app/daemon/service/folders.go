package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/home"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// chooseDir sets the flag of the data directory to an absolute path.
func (s *Service) chooseDir(ctx context.Context) (err error) {
	folder, flag := s.kind.folder()
	dir, usual := s.dir(), s.path("var/lib/lockstep/"+folder)
	switch {
	case s.system && (dir == "" || dir == usual):
		dir, err = usual, s.adopt(ctx, usual)
	case s.system && !isEmpty(dir) && !hasData(dir) && s.loaded[flag] == nil:
		err = usererr.Usage(fmt.Errorf("--%s %s has other files, and would belong to the user %s: give an empty directory", flag, dir, account))
	case dir == "" && s.kind == Worker && s.value("token") == "":
		dir = s.home.Joined()
	case !s.system: // the claim also reserves the name of the service
		if note := s.home.Foreign(folder); note != "" && dir == "" && s.kind == Up {
			fmt.Fprintln(s.out, note)
		}
		var own string
		if own, err = s.home.Claim(folder); dir == "" {
			dir = own
		}
	}
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return err
	}
	if err := mkdirPublic(filepath.Dir(dir)); err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(dir, 0o700), s.flags.Set(flag, dir))
}

// inspectDir notes the owner of the data of root's service. That user may have replaced a file that root is about
// to write with a link to any other.
func (s *Service) inspectDir(ctx context.Context) (err error) {
	if !s.system {
		return nil
	}
	entries, err := os.ReadDir(s.dir())
	if err != nil {
		return err
	}
	for _, e := range entries {
		written := slices.Contains([]string{"lock", "admin", "identity"}, e.Name()) || strings.HasSuffix(e.Name(), atomicfile.TempSuffix)
		if written && e.Type() == fs.ModeSymlink {
			return fmt.Errorf("%s is a link, through which root does not write: remove it", filepath.Join(s.dir(), e.Name()))
		}
	}
	s.formerOwner, err = s.run(ctx, "stat", "--dereference", "--format=%u:%g", s.dir())
	return err
}

func isEmpty(dir string) bool {
	entries, _ := os.ReadDir(dir) // it may not exist
	return len(entries) == 0
}

// hasData reports whether a directory is that of a cluster or of a worker that has joined.
func hasData(dir string) bool {
	return slices.ContainsFunc([]string{"member.json", "c1", "identity/cluster.json"}, func(name string) bool { return exists(filepath.Join(dir, name)) })
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// adopt moves to dir what root, or the user of sudo, has run without a service. Their folder becomes a link, so
// that their commands find the data, and start no second cluster.
func (s *Service) adopt(ctx context.Context, dir string) error {
	if s.kind == Up && !hasData(dir) && s.is(ctx, "enabled", "lockstep-coordinator") {
		return usererr.Usage(fmt.Errorf("this machine has a cluster already, the service lockstep-coordinator, whose settings are in %s; "+
			"for a new cluster, first run `systemctl disable --now lockstep-coordinator`, which keeps its data", s.path("etc/lockstep/coordinator.yaml")))
	}
	if err := mkdirPublic(filepath.Dir(dir)); err != nil {
		return err
	}
	homes := []home.Home{s.home}
	if _, h, ok := s.sudoUser(ctx); ok {
		homes = append(homes, h)
	}
	folder, flag := s.kind.folder()
	for _, h := range homes {
		old := h.Find(folder)
		if s.kind == Worker && s.value("token") == "" { // with a token, that folder may be another machine's
			old = h.Joined()
		}
		target, _ := os.Readlink(old) // usually it is not a link
		switch _, err := os.Lstat(old); {
		case errors.Is(err, fs.ErrPermission) && !hasData(dir): // as in a home on NFS
			fmt.Fprintf(s.out, "root may not read %s, so the service takes over nothing from there\n", h.Dir)
		case target == dir || !hasData(old):
		case hasData(dir):
			fmt.Fprintf(s.out, "the service uses %s; %s stays as it is\n", dir, old)
		case target != "":
			return usererr.Usage(fmt.Errorf("%s is a link to %s: name that directory with --%s, or remove the link to start afresh", old, target, flag))
		default:
			if err := s.move(ctx, old, dir); err != nil {
				return err
			}
		}
	}
	if link := s.home.Find(folder); !exists(link) && os.MkdirAll(s.home.Dir, 0o700) == nil {
		_ = os.Symlink(dir, link) // the service does not need it
	}
	return nil
}

// move moves a data directory, also to another file system, and leaves a link.
func (s *Service) move(ctx context.Context, from, to string) error {
	lock, err := lockData(from)
	if err != nil {
		return err
	}
	if err := lock.Close(); err != nil { // a lease would move with the directory
		return err
	}
	if exists(to) { // with caches at most, or what an attempt has left
		if err := atomicfile.Rename(to, to+".old"); err != nil {
			return err
		}
		_ = os.Remove(to + ".old") // if it is empty
	}
	fmt.Fprintf(s.out, "moving %s to %s\n", from, to)
	if atomicfile.Rename(from, to) == nil {
		return os.Symlink(to, from)
	}
	if lock, err = lockData(from); err != nil {
		return err
	}
	original := from + ".moved" // it is deleted only after the link stands, because member.json has paths below from
	if err = s.copyDir(ctx, from, to); err == nil {
		err = atomicfile.Rename(from, original)
	}
	if err == nil {
		err = os.Symlink(to, from)
	}
	if err := errors.Join(err, lock.Close()); err != nil {
		return err
	}
	return os.RemoveAll(original)
}

// lockData keeps lockstep out of a data directory until the result is closed.
func lockData(dir string) (io.Closer, error) {
	lock, err := filelock.TryLock(filepath.Join(dir, "lock"))
	if errors.Is(err, filelock.ErrLocked) {
		return nil, usererr.Usage(fmt.Errorf("lockstep runs in %s: stop it, so that the service can take over its data", dir))
	}
	return lock, err
}

// copyDir copies a directory. The copy gets its name once it is complete and synced.
func (s *Service) copyDir(ctx context.Context, from, to string) error {
	partial := to + atomicfile.TempSuffix
	if err := os.RemoveAll(partial); err != nil { // it may have files that were deleted since
		return err
	}
	for _, args := range [][]string{{"cp", "-aT", from, partial}, {"sync", "-f", partial}} {
		if _, err := s.run(ctx, args...); err != nil {
			return errors.Join(err, os.RemoveAll(partial))
		}
	}
	if err := atomicfile.Rename(partial, to); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(to))
}

// mkdirPublic creates a directory that the service's user can enter, whatever root's umask is.
func mkdirPublic(dir string) error {
	if exists(dir) {
		return nil
	}
	return errors.Join(mkdirPublic(filepath.Dir(dir)), os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755))
}

// own gives a directory to the user of root's services.
func (s *Service) own(ctx context.Context, dir string) error {
	if !s.system {
		return nil
	}
	_, err := s.run(ctx, "chown", "-hR", account+":", dir+"/")
	return err
}

// Reaches reports whether a path is in a place that is meant for the service. For root's services those are their
// data and settings.
func (s *Service) Reaches(path string) bool {
	return !s.system || below(path, s.dir()) || below(path, filepath.Dir(s.settings)) && exists(path)
}

func below(path, dir string) bool { return strings.HasPrefix(path, dir+string(filepath.Separator)) }

// sudoUser returns the name and the home of the user who has become root with sudo.
func (s *Service) sudoUser(ctx context.Context) (name string, h home.Home, ok bool) {
	if name = os.Getenv("SUDO_USER"); !s.system || name == "" || name == "root" {
		return "", h, false
	}
	entry, _ := s.run(ctx, "getent", "passwd", name) // unlike os/user it knows LDAP
	fields := strings.Split(entry, ":")
	if len(fields) < 7 {
		return "", h, false
	}
	h = s.home
	h.Dir = filepath.Join(fields[5], ".lockstep")
	return name, h, true
}

// ForSudoUser has issue write an identity into the home of the user who has become root with sudo, if there is one.
func (s *Service) ForSudoUser(ctx context.Context, issue func(home.Home) error) {
	name, h, ok := s.sudoUser(ctx)
	if !ok {
		return
	}
	err := issue(h)
	if err == nil {
		_, err = s.run(ctx, "chown", "-h", name+":", h.Dir)
	}
	if err == nil {
		_, err = s.run(ctx, "chown", "-hR", name+":", filepath.Join(h.Dir, home.User))
	}
	if err != nil { // as in a home on NFS, where root may not write
		fmt.Fprintf(s.out, "the commands of %s are not set up for this cluster (%v); `sudo lockstep token create --user %[1]s --role admin` lets them join\n", name, err)
	}
}
