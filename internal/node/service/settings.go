package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
)

// given returns the value that the user set for a flag in this invocation. It returns "" if the flag is
// unset or was loaded from the service's settings file.
func (s *Service) given(name string) string {
	if s.loaded[name] != nil {
		return ""
	}
	return s.value(name)
}

// placeFiles makes the paths in the flags absolute, and puts the files that they refer to where the service can access
// them.
func (s *Service) placeFiles(ctx context.Context) error {
	err := errors.Join(s.placeFile("page-token"), s.placeFile("audit"), s.placeToken())
	if s.given("data-cache") == "" || err != nil {
		return err
	}
	cache, err := filepath.Abs(s.given("data-cache"))
	// Make the service's account the owner of the cache directory only if that directory is empty, because other users
	// may share a cache that is in use.
	if err == nil && isEmpty(cache) {
		if err = mkdirPublic(cache); err == nil {
			err = s.own(ctx, cache)
		}
	}
	return errors.Join(err, s.flags.Set("data-cache", cache))
}

// placeFile makes the file in the given flag accessible to the service. If the service cannot access the path,
// placeFile copies the file into the data directory and points the flag there. The file need not exist yet.
func (s *Service) placeFile(flag string) error {
	if s.given(flag) == "" {
		return nil
	}
	path, err := filepath.Abs(s.given(flag))
	if err != nil || s.Reaches(path) {
		return errors.Join(err, s.flags.Set(flag, path))
	}
	own := filepath.Join(s.dir(), flag)
	fmt.Fprintf(s.out, "the user %s may not write %s, so --%s is %s\n", account, path, flag, own)
	text, err := os.ReadFile(path)
	if err == nil {
		err = atomicfile.WritePrivate(own, text)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, s.flags.Set(flag, own))
}

// placeToken writes the coordinator's join token to a private file, and points --token to that file. This keeps the
// token out of the settings file, which is world-readable.
func (s *Service) placeToken() error {
	if s.kind != Up || s.given("token") == "" {
		return nil
	}
	token, err := join.ReadToken(s.given("token"))
	if err != nil {
		return fmt.Errorf("--token: %w", err)
	}
	path := filepath.Join(s.dir(), "token")
	return errors.Join(atomicfile.WritePrivate(path, []byte(token.Text()+"\n")), s.flags.Set("token", path))
}

// writeSettings merges the flags that are set into the service's settings file.
func (s *Service) writeSettings() error {
	settings := map[string][]string{}
	s.flags.VisitAll(func(f *pflag.Flag) {
		switch {
		case !f.Changed || slices.Contains([]string{flagName, "config", "as", "unattended", "until-eof"}, f.Name):
		case s.kind == Worker && f.Name == "token":
			// Do not save a worker's token, because the worker has already used it to join. If the user has given a new
			// token, also remove the older one from the file, because it might belong to another cluster.
			if s.loaded[f.Name] == nil {
				settings[f.Name] = nil
			}
		case s.loaded[f.Name] == nil || !slices.Equal(s.loaded[f.Name], config.Values(f)):
			settings[config.Setting(f)] = config.FileValues(f)
		}
	})
	text, err := os.ReadFile(s.settings)
	if errors.Is(err, fs.ErrNotExist) {
		text = fmt.Appendf(nil, "# Settings of the service %s. The flags that `lockstep %s --help` lists may stand here, without their dashes.\n", s.name, s.kind)
	} else if err != nil {
		return err
	}
	if text, err = config.Update(s.settings, text, settings); err != nil {
		return err
	}
	return write(s.settings, text)
}

// write writes a file. An existing file keeps its owner and mode, and a new file is world-readable.
func write(path string, text []byte) error {
	if exists(path) {
		return os.WriteFile(path, text, 0o644)
	}
	if err := mkdirPublic(filepath.Dir(path)); err != nil {
		return err
	}
	return errors.Join(atomicfile.Write(path, atomicfile.Bytes(text)), os.Chmod(path, 0o644))
}
