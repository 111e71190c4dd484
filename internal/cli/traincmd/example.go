package traincmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/examples"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/workflow/exampledata"
)

type exampleOptions struct {
	json, noData bool
	mirror       string
}

// NewExample returns the `lockstep example` command.
func NewExample() *cobra.Command {
	var o exampleOptions
	cmd := &cobra.Command{
		Use:   "example [NAME [FOLDER]]",
		Short: "Write an example and its data to a folder; without NAME, list them",
		Long: `Write an example to a folder: its job file, a README.md with its results, and its
data. Without FOLDER, the example goes to examples/NAME, where the documentation
expects it. Without NAME, list all examples.

Public data are downloaded from pinned URLs, verified with SHA-256, and cached.
Files that exist are never replaced. If a download fails, the other files are
still written, with a warning and the exit code 0; --json then says "data": false.
Repeat the command to get what is missing.

digits is what ` + "`lockstep demo`" + ` trains.`,
		Example: "  lockstep example\n  lockstep example digits\n  lockstep example housing prices",
		Args:    cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := examples.List()
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			switch {
			case len(args) == 0 && o.json:
				return display.JSONLine(out, all)
			case len(args) == 0:
				return listExamples(out, all)
			}
			i := slices.IndexFunc(all, func(e examples.Example) bool { return e.Name == args[0] })
			if i < 0 {
				var names []string
				for _, e := range all {
					names = append(names, e.Name)
				}
				return usererr.Usage(usererr.Hint(fmt.Errorf("no example is named %q%s", args[0], suggest.DidYouMean(args[0], names)), "`lockstep example` lists them"))
			}
			folder := filepath.Join("examples", args[0])
			if len(args) == 2 {
				folder = args[1]
			}
			return o.write(cmd, all[i], folder)
		},
	}
	cliflag.JSON(cmd, &o.json)
	cmd.Flags().BoolVar(&o.noData, "no-data", false, "download nothing, and print the URLs of the public data")
	cmd.Flags().StringVar(&o.mirror, "mirror", "", "URL of a server that has each download https://HOST/PATH at URL/HOST/PATH")
	return cmd
}

func listExamples(out io.Writer, all []examples.Example) error {
	rows := [][]string{{"NAME", "DATA", "SUMMARY"}}
	for _, e := range all {
		var size int64
		for _, d := range exampledata.Of(e.Name) {
			size += d.Size
		}
		data := "your own"
		if e.Data {
			data = "included"
		} else if size > 0 {
			data = "public, " + blobstore.Bytes(size)
		}
		rows = append(rows, []string{e.Name, data, e.Summary})
	}
	return display.Table(out, rows)
}

// write writes the example to the folder, and prints what to do with it.
func (o exampleOptions) write(cmd *cobra.Command, e examples.Example, folder string) error {
	if o.mirror != "" && !remote.Is(o.mirror) {
		return usererr.Usage(errors.New("--mirror must begin with https://, http:// or s3://"))
	}
	files, err := examples.Files(e.Name)
	if err != nil {
		return err
	}
	if err := unpack(folder, files); err != nil {
		return fmt.Errorf("example %s: %w", e.Name, err)
	}
	complete := e.Data
	if datasets := exampledata.Of(e.Name); len(datasets) > 0 {
		if complete, err = o.download(cmd.Context(), cmd.ErrOrStderr(), datasets, folder); err != nil {
			return fmt.Errorf("example %s: %w", e.Name, err)
		}
	}
	out, job, readme := cmd.OutOrStdout(), filepath.Join(folder, "job.yaml"), filepath.Join(folder, "README.md")
	switch {
	case o.json:
		return display.JSONLine(out, map[string]any{"name": e.Name, "job": job, "data": complete})
	case complete:
		_, err = fmt.Fprintf(out, "wrote %s and its data; train it, or read %s first:\n  lockstep train %s\n", job, readme, job)
	default:
		_, err = fmt.Fprintf(out, "wrote %s without its data; %s describes them\n", job, readme)
	}
	return err
}

// download fetches an example's public datasets into its folder, and reports whether all of them are now present. If a
// dataset cannot be downloaded, it only prints a warning, because scripts on offline machines write an example and then
// train it with --data-root.
func (o exampleOptions) download(ctx context.Context, log io.Writer, datasets []exampledata.Dataset, folder string) (bool, error) {
	if o.noData {
		fmt.Fprintln(log, strings.Join(exampledata.URLs(datasets), "\n"))
		return false, nil
	}
	cache, err := remote.DefaultDir()
	if err != nil {
		return false, err
	}
	for _, d := range datasets {
		err := exampledata.Fetcher{Cache: cache, Mirror: o.mirror, Log: log}.Fetch(ctx, d, folder)
		if errors.Is(err, exampledata.ErrUnavailable) {
			fmt.Fprintf(log, "warning: %v\n%s\n", err, offlineRemedy)
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return true, nil
}

const offlineRemedy = `  check the connection, or set HTTPS_PROXY or --mirror, and repeat the command;
  or run it on another machine, and copy the folder. The example digits needs no download`

// unpack copies a tree of files to a folder. If any file already exists there with different content, it returns an
// error without writing anything.
func unpack(folder string, files fs.FS) error {
	texts := map[string][]byte{}
	err := fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(files, path)
		if err != nil {
			return err
		}
		to := filepath.Join(folder, filepath.FromSlash(path))
		texts[to] = text
		switch old, err := os.ReadFile(to); {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case !bytes.Equal(old, text):
			return usererr.Hint(fmt.Errorf("%s already exists, and differs from the example's file", to), "name another folder, or remove the file")
		}
		return nil
	})
	if err != nil {
		return err
	}
	for to, text := range texts {
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		if err := atomicfile.Write(to, atomicfile.Bytes(text)); err != nil {
			return err
		}
	}
	return nil
}
