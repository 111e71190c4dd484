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

	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// chooseDir chooses and creates the service's data directory, and stores its absolute path in the corresponding flag.
func (s *Service) chooseDir(ctx context.Context) (err error) {
	folder, flag := s.kind.folder()
	dir, usual := s.dir(), s.path("var/lib/lockstep/"+folder)
	switch {
	case s.system && (dir == "" || dir == usual):
		dir, err = usual, s.adopt(ctx, usual)
	case s.system && !isEmpty(dir) && !hasData(dir) && s.loaded[flag] == nil:
		err = usererr.Usage(fmt.Errorf("--%s %s already contains other files: give an empty directory, "+
			"because the service changes its owner to the user %s", flag, dir, account))
	case dir == "" && s.kind == Worker && s.value("token") == "":
		dir = s.home.Joined()
	case !s.system:
		// Mark the default data directory as this machine's, even if the user chose a different directory. Doing so
		// also reserves the service's name among the machines that share this home directory.
		if note := s.home.Foreign(folder); note != "" && dir == "" && s.kind == Up {
			fmt.Fprintln(s.out, note)
		}
		var own string
		own, err = s.home.Claim(folder)
		if dir == "" {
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

// inspectDir checks the data directory of a system service before root writes to it. It also records the directory's
// owner, who is restored if the installation fails.
//
// It rejects symbolic links in place of the files that root is about to write. The directory's owner could otherwise
// use such a link to make root overwrite any file.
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
			return fmt.Errorf("%s is a symbolic link, and lockstep does not write through links as root: remove it", filepath.Join(s.dir(), e.Name()))
		}
	}
	s.formerOwner, err = s.run(ctx, "stat", "--dereference", "--format=%u:%g", s.dir())
	return err
}

func isEmpty(dir string) bool {
	entries, _ := os.ReadDir(dir) // Ignore the error: a missing directory counts as empty.
	return len(entries) == 0
}

// hasData reports whether a directory holds the state of a cluster, or the identity of a worker that has joined one.
func hasData(dir string) bool {
	return slices.ContainsFunc([]string{"member.json", "c1", "identity/cluster.json"}, func(name string) bool { return exists(filepath.Join(dir, name)) })
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// adopt moves existing data into the data directory of a system service. It looks for the data of a cluster or worker
// that was previously started without a service, either by root or by the user who ran sudo. The old directory is
// replaced by a symbolic link, so that the user's commands still find the data and do not start a second cluster.
func (s *Service) adopt(ctx context.Context, dir string) error {
	if s.kind == Up && !hasData(dir) && s.is(ctx, "enabled", "lockstep-coordinator") {
		return usererr.Usage(fmt.Errorf("this machine already has a cluster: the service lockstep-coordinator, configured in %s. "+
			"To start a new cluster, first run `systemctl disable --now lockstep-coordinator`. The old data are kept",
			s.path("etc/lockstep/coordinator.yaml")))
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
		// Fall back to a worker directory of release 0.4 only if there is no token. When joining with a token, that
		// directory may belong to another machine.
		if s.kind == Worker && s.value("token") == "" {
			old = h.Joined()
		}
		target, _ := os.Readlink(old) // Ignore the error: the directory is usually not a symbolic link.
		switch _, err := os.Lstat(old); {
		case errors.Is(err, fs.ErrPermission) && !hasData(dir):
			// Root may be unable to read a home directory, for example on NFS.
			fmt.Fprintf(s.out, "root may not read %s, so the service takes over nothing from there\n", h.Dir)
		case target == dir || !hasData(old):
		case hasData(dir):
			fmt.Fprintf(s.out, "the service uses %s; %s stays as it is\n", dir, old)
		case target != "":
			return usererr.Usage(fmt.Errorf("cannot move the existing data to the service, because %s is a symbolic link to %s. "+
				"Pass that directory with --%s, or remove the link to start without the data", old, target, flag))
		default:
			if err := s.move(ctx, old, dir); err != nil {
				return err
			}
		}
	}
	// Link the default directory in root's home to the service's data, so that root's commands find the data too.
	if link := s.home.Find(folder); !exists(link) && os.MkdirAll(s.home.Dir, 0o700) == nil {
		_ = os.Symlink(dir, link) // Ignore the error: the service works without the link.
	}
	return nil
}

// move moves a data directory and leaves a symbolic link in its place. If the destination is on another file system, it
// copies the directory.
func (s *Service) move(ctx context.Context, from, to string) error {
	lock, err := lockData(from)
	if err != nil {
		return err
	}
	// Release the lock before the rename. On file systems without native locks, the lock is a lease file, which would
	// move with the directory.
	if err := lock.Close(); err != nil {
		return err
	}
	if exists(to) { // The destination holds at most caches or the remains of an earlier attempt, so move it aside.
		if err := atomicfile.Rename(to, to+".old"); err != nil {
			return err
		}
		_ = os.Remove(to + ".old") // This succeeds only if the directory is empty.
	}
	fmt.Fprintf(s.out, "moving %s to %s\n", from, to)
	if atomicfile.Rename(from, to) == nil {
		return os.Symlink(to, from)
	}
	// The rename fails between file systems, so copy the directory instead.
	if lock, err = lockData(from); err != nil {
		return err
	}
	// Delete the original only after the link is in place, because member.json contains paths below the old directory.
	original := from + ".moved"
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

// lockData locks a data directory, so that no lockstep process can use it until the returned lock is closed.
func lockData(dir string) (io.Closer, error) {
	lock, err := filelock.TryLock(filepath.Join(dir, "lock"))
	if errors.Is(err, filelock.ErrLocked) {
		return nil, usererr.Usage(fmt.Errorf("lockstep is still running in %s: stop it, so that the service can take over its data", dir))
	}
	return lock, err
}

// copyDir copies a directory under a temporary name, and renames the copy once it is complete and synced to disk.
func (s *Service) copyDir(ctx context.Context, from, to string) error {
	partial := to + atomicfile.TempSuffix
	// Remove a partial copy from an earlier attempt, which may contain files that have since been deleted from the
	// source.
	if err := os.RemoveAll(partial); err != nil {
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

// mkdirPublic creates a directory and its parents with mode 0755 regardless of root's umask, so that the service's user
// can access it.
func mkdirPublic(dir string) error {
	if exists(dir) {
		return nil
	}
	return errors.Join(mkdirPublic(filepath.Dir(dir)), os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755))
}

// own makes the lockstep system account the owner of a directory tree. It does nothing for a user service.
func (s *Service) own(ctx context.Context, dir string) error {
	if !s.system {
		return nil
	}
	_, err := s.run(ctx, "chown", "-hR", account+":", dir+"/")
	return err
}

// Reaches reports whether the service can be expected to have access to a path. A user service can access any path. A
// system service is limited to its data directory and to existing files in its settings directory.
func (s *Service) Reaches(path string) bool {
	return !s.system || below(path, s.dir()) || below(path, filepath.Dir(s.settings)) && exists(path)
}

func below(path, dir string) bool { return strings.HasPrefix(path, dir+string(filepath.Separator)) }

// sudoUser returns the name and the ~/.lockstep directory of the user who ran this command through sudo.
func (s *Service) sudoUser(ctx context.Context) (name string, h home.Home, ok bool) {
	name = os.Getenv("SUDO_USER")
	if !s.system || name == "" || name == "root" {
		return "", h, false
	}
	entry, _ := s.run(ctx, "getent", "passwd", name) // Use getent, because os/user cannot look up LDAP accounts.
	fields := strings.Split(entry, ":")
	if len(fields) < 7 {
		return "", h, false
	}
	h = s.home
	h.Dir = filepath.Join(fields[5], ".lockstep")
	return name, h, true
}

// ForSudoUser sets up cluster access for the user who ran this command through sudo, if there is one. It calls the
// given function to write an identity into that user's ~/.lockstep, and then makes the user the owner of the files.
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
	if err != nil { // Root may be unable to write to a home directory, for example on NFS.
		fmt.Fprintf(s.out, "the commands of %s are not set up for this cluster (%v); `sudo lockstep token create --user %[1]s --role admin` lets them join\n", name, err)
	}
}
