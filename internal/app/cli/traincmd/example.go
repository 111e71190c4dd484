package traincmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/examples"
	"github.com/lockstep-ml/lockstep/internal/app/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// NewExample returns the command example.
func NewExample() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "example [NAME [FOLDER]]",
		Short: "Write an example to a folder, to run and to change; without NAME, list them",
		Long: `Write an example to a folder: its job file, a README.md with its results, and its
data if this program has them. For the others, README.md says where to get the data.
Without FOLDER, the example goes to examples/NAME, where the documentation expects it.
Without NAME, list all examples.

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
			case len(args) == 0 && asJSON:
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
			return writeExample(out, all[i], folder, asJSON)
		},
	}
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

func listExamples(out io.Writer, all []examples.Example) error {
	rows := [][]string{{"NAME", "DATA", "SUMMARY"}}
	for _, e := range all {
		data := "public"
		if e.Data {
			data = "included"
		}
		rows = append(rows, []string{e.Name, data, e.Summary})
	}
	return display.Table(out, rows)
}

// writeExample writes the example to the folder, and prints what to do with it.
func writeExample(out io.Writer, e examples.Example, folder string, asJSON bool) error {
	files, err := examples.Files(e.Name)
	if err != nil {
		return err
	}
	if err := unpack(folder, files); err != nil {
		return fmt.Errorf("example %s: %w", e.Name, err)
	}
	job := filepath.Join(folder, "job.yaml")
	if asJSON {
		return display.JSONLine(out, map[string]string{"name": e.Name, "job": job})
	}
	if !e.Data {
		_, err = fmt.Fprintf(out, "wrote %s; it needs public data: %s says where to get them\n", job, filepath.Join(folder, "README.md"))
		return err
	}
	_, err = fmt.Fprintf(out, "wrote %s and its data; train it, or change it first:\n  lockstep train %s\n", job, job)
	return err
}

// unpack copies a tree of files to a folder. It refuses to replace files that differ, and then
// writes nothing.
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
			return usererr.Hint(fmt.Errorf("%s exists and differs", to), "name another folder, or remove the file")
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
		if err := os.WriteFile(to, text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
