package outfile

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
)

// Output is a file that a command is about to write.
type Output struct {
	Flag string // that names it, for messages
	Path string // "" if it is not written
	// Successor means that it is a model which may replace the model file that it is made from.
	Successor bool
}

// Named returns the outputs of a command that writes one file.
func Named(flag, path string) []Output { return []Output{{Flag: flag, Path: path}} }

// An Input says what an existing output is to the command, such as "the job file", or "" if it is not this input.
// It ignores what it cannot read, which the command reports when it reads it.
type Input func(ctx context.Context, out existing) (role string)

// existing is an output that would replace a regular file.
type existing struct {
	Output
	info os.FileInfo
}

// isAny reports whether one of the paths leads to the file, also through symbolic or hard links.
func (e existing) isAny(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && e.is(info)
	})
}

// is reports whether other, which must be more recent than e.info, describes the file.
//
// The size and the modification time tell apart files whose inode numbers collide. But they also differ if another
// program is writing to the file, as to a growing log. The inode number alone then decides, so that no input is replaced.
func (e existing) is(other os.FileInfo) bool {
	if !os.SameFile(e.info, other) {
		return false
	}
	now, _ := os.Stat(e.Path) // a file that has vanished has changed too
	return digest.SameFile(e.info, other) || !digest.SameFile(e.info, now)
}

// Guard returns a usage error if an output is another output, one of the inputs, or an input of WithFlags. Every command that
// writes a file calls it before its work. Inputs are listed only if an output exists. Devices and pipes always pass.
func Guard(ctx context.Context, outputs []Output, inputs ...Input) error {
	ofFlags, _ := ctx.Value(flagsKey{}).(Input)
	for i, o := range outputs {
		local := o
		local.Path = localCopy(o.Path)
		info, absent := os.Stat(local.Path)
		if o.Path == "" || absent == nil && !info.Mode().IsRegular() {
			continue
		}
		for _, other := range outputs[:i] {
			if other.Path != "" && samePlace(o.Path, other.Path) {
				return usererr.Usage(fmt.Errorf("%s and %s would both write %s; name two files", other.Flag, o.Flag, o.Path))
			}
		}
		if absent != nil {
			continue
		}
		if role := anyOf(anyOf(inputs...), ofFlags)(ctx, existing{local, info}); role != "" {
			return usererr.Usage(fmt.Errorf("%s is an input (%s), which the output would replace; name another file with %s", o.Path, role, o.Flag))
		}
	}
	return ctx.Err() // a list of inputs may be incomplete
}

// localCopy returns the path by which a loaded job names an object in S3. Other paths stay as they are.
func localCopy(path string) string {
	if dir, err := remote.DefaultDir(); err == nil && remote.Is(path) {
		path, _ = (&remote.Copies{Dir: dir}).Place(path) // no job can read an invalid address
	}
	return path
}

// anyOf combines inputs, which may be nil.
func anyOf(inputs ...Input) Input {
	return func(ctx context.Context, out existing) (role string) {
		for _, in := range inputs {
			if role == "" && in != nil {
				role = in(ctx, out)
			}
		}
		return role
	}
}

// samePlace reports whether two paths name one file, which need not exist.
func samePlace(a, b string) bool {
	if info, err := os.Stat(a); err == nil {
		return existing{Output{Path: a}, info}.isAny(b)
	}
	return filepath.Base(a) == filepath.Base(b) && filepath.Dir(a) != a && samePlace(filepath.Dir(a), filepath.Dir(b))
}
