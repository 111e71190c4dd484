package outfile

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// Output is a file that a command is about to write.
type Output struct {
	Flag string // Flag is the command-line flag that sets the path. It is used in error messages.
	Path string // Path is the file's path, or "" if the command will not write this output.
	// Kind is what the output contains. If it is set, the output replaces only an empty file or one of that kind. It is
	// empty for a file that is appended to, and for one that an [Origin] protects.
	Kind Kind
	// Successor is true if the output is a model that is allowed to overwrite the model file from which it is derived.
	Successor bool
}

// Named returns the list of outputs for a command that writes only one file.
func Named(flag, path string, kind Kind) []Output {
	return []Output{{Flag: flag, Path: path, Kind: kind}}
}

// WithoutKinds returns the outputs for an early call of [Guard], which does not know all inputs yet. Leaving the kinds to
// the last call gives an output that is an input the more precise error.
func WithoutKinds(outputs []Output) []Output {
	outputs = slices.Clone(outputs)
	for i := range outputs {
		outputs[i].Kind = ""
	}
	return outputs
}

// An Input checks whether an existing output file is also one of the command's input files. If so, it returns the
// file's role for the error message, such as "the job file". Otherwise it returns "".
//
// An Input ignores files that it cannot read, because the command reports those errors when it reads them.
type Input func(ctx context.Context, out existing) (role string)

// existing is an output whose path already holds a regular file, which writing the output would replace.
type existing struct {
	Output
	info os.FileInfo
}

// isAny reports whether any of the paths refers to the existing output file, including through symbolic or hard links.
func (e existing) isAny(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && e.is(info)
	})
}

// is reports whether the given FileInfo describes the existing output file. The caller must have obtained that FileInfo
// after the output file was examined.
//
// On some file systems, different files can have the same inode number, so the size and the modification time are
// compared too. But those also differ if another program is writing to the file, such as a growing log. If the output
// has changed in the meantime, the inode number alone decides, which errs on the side of protecting an input.
func (e existing) is(other os.FileInfo) bool {
	if !os.SameFile(e.info, other) {
		return false
	}
	now, _ := os.Stat(e.Path) // Ignore the error: a file that has been deleted counts as changed.
	return digest.SameFile(e.info, other) || !digest.SameFile(e.info, now)
}

// Guard returns a usage error if an output would overwrite another output or one of the command's inputs, including
// those registered by [WithFlags], or a file of another [Kind]. It also refuses a path that looks like a flag.
// Every command that writes a file calls it before starting its work. Input files are listed only if an output already
// exists. Devices and pipes are always accepted as outputs.
func Guard(ctx context.Context, outputs []Output, inputs ...Input) error {
	ofFlags, _ := ctx.Value(flagsKey{}).(Input)
	for i, o := range outputs {
		// In `--onnx --raw`, the flag parser takes --raw as the file name, so that flag would silently have no effect.
		if strings.HasPrefix(o.Path, "--") {
			return usererr.Usage(fmt.Errorf("%s needs a file name, but is followed by the flag %s; if that is the file's name, write ./%[2]s", o.Flag, o.Path))
		}

		local := o
		local.Path = localCopy(o.Path)
		info, absent := os.Stat(local.Path)
		if o.Path == "" || absent == nil && !info.Mode().IsRegular() {
			continue
		}
		for _, other := range outputs[:i] {
			if other.Path != "" && samePlace(o.Path, other.Path) {
				return usererr.Usage(fmt.Errorf("%s and %s would both write %s; give them different files", other.Flag, o.Flag, o.Path))
			}
		}
		if absent != nil {
			continue
		}
		if role := anyOf(anyOf(inputs...), ofFlags)(ctx, existing{local, info}); role != "" {
			return usererr.Usage(fmt.Errorf("%s is an input (%s), which the output would replace; name another file with %s", o.Path, role, o.Flag))
		}
		// The cached copy of an object in S3 may be out of date, so it does not show what the object holds.
		if o.Kind != "" && info.Size() > 0 && !remote.Is(o.Path) && !o.Kind.isAt(o.Path) {
			return usererr.Usage(fmt.Errorf("%s already exists and is not %s, so lockstep does not replace it; "+
				"name another file with %s, or remove this one first", o.Path, o.Kind, o.Flag))
		}
	}
	return ctx.Err() // If ctx was cancelled, the check may have missed some inputs.
}

// localCopy maps an S3 URL to the path of its cached local copy, which is how a loaded job refers to that object. Local
// paths are returned unchanged.
func localCopy(path string) string {
	if dir, err := remote.DefaultDir(); err == nil && remote.Is(path) {
		path, _ = (&remote.Copies{Dir: dir}).Place(path) // Ignore the error: an invalid URL cannot be a job's input.
	}
	return path
}

// anyOf combines several [Input] checks into one. It returns the description, such as "the job file", from the first
// check that matches the output file. It skips nil checks.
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

// samePlace reports whether two paths refer to the same file, even if that file does not exist yet.
func samePlace(a, b string) bool {
	if info, err := os.Stat(a); err == nil {
		return existing{Output{Path: a}, info}.isAny(b)
	}
	return filepath.Base(a) == filepath.Base(b) && filepath.Dir(a) != a && samePlace(filepath.Dir(a), filepath.Dir(b))
}
