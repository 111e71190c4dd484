package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file implements `lockstep data add`, `list` and `remove`, which manage the named datasets of a cluster.

func newDataAdd() *cobra.Command {
	var s connect.Session
	var required []string
	cmd := &cobra.Command{
		Use:   "add NAME PATH…",
		Short: "Give data a name on a running cluster, for all jobs",
		Long: `Send files to a running cluster and give them a name, which jobs of all users then
use instead of a path: data: {name: clothes, format: csv, train: train.csv}.

PATH is a file, a folder or an address (https://… or s3://…). Of a single folder the
contents are sent; otherwise each file or folder is sent under its own name. Hidden
files are left out. What the cluster already has is not sent again, also after a
broken transfer.

The command prints the version, such as clothes@1. If the files have changed, adding
them again makes the next version. A job uses the newest, unless its file names one.`,
		Example: "  lockstep data add clothes data/clothes\n  lockstep data add flats train.csv test.csv\n  lockstep data add digits s3://bucket/digits",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := pathscope.ParseName(args[0])
			if _, wrong := labels.Parse(required...); err != nil || wrong != nil {
				return usererr.Usage(errors.Join(err, wrong))
			}
			return s.Follow(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if err := c.MayAddData(ctx, name); err != nil {
					return fmt.Errorf("cannot add dataset %s: %w", name, err)
				}
				files, err := gather(ctx, args[1:], cmd.ErrOrStderr())
				if err != nil {
					return err
				}
				return addData(ctx, c, name, required, files, cmd.OutOrStdout(), cmd.ErrOrStderr())
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cmd.Flags().StringSliceVar(&required, "require", nil, `labels that workers must have to get any version: LABEL,LABEL,…; "" requires none (default: as before)`)
	return cmd
}

// addData uploads files as a version of a named dataset. A worker receives the data only if it has all of the required
// labels. If the list of labels is nil, the dataset keeps its current ones.
func addData(ctx context.Context, c *client.Client, name string, required []string, files map[string]string, out, info io.Writer) (err error) {
	t := display.NewTransfer(info, "")
	show := t.Of(len(files))
	var sent atomic.Bool
	progress := func(doing string, done, all int64) {
		if doing == "sending" {
			sent.Store(true)
		}
		show(doing, done, all)
	}

	var answer *pb.AddDataResponse
	if required == nil {
		answer, err = c.AddData(ctx, name, files, progress)
	} else {
		answer, err = c.AddLabelledData(ctx, name, required, files, progress)
	}
	t.End()
	if err != nil {
		return fmt.Errorf("cannot add dataset %s: %w", name, err)
	}

	v := answer.GetVersion()
	if !answer.GetAdded() && sent.Load() {
		fmt.Fprintf(info, "uploaded the files of %s again; its version stays the same\n", dataRef(v))
	}
	switch {
	case len(v.GetLabels()) > 0:
		fmt.Fprintf(info, "only workers with --label %s get the data of %s\n", strings.Join(v.GetLabels(), ","), name)
	case required != nil:
		fmt.Fprintf(info, "any worker may get the data of %s from now on\n", name)
	case !answer.GetAdded() && !sent.Load():
		fmt.Fprintf(info, "%s has the same files already; nothing changed\n", dataRef(v))
	}
	_, err = fmt.Fprintln(out, dataRef(v))
	return err
}

func dataRef(v *pb.DataVersion) string { return fmt.Sprintf("%s@%d", v.GetName(), v.GetVersion()) }

// gather collects the files at the given local paths and URLs. The result maps each file's path within the dataset to
// its path on this machine. Remote files are downloaded first.
func gather(ctx context.Context, names []string, info io.Writer) (map[string]string, error) {
	files := map[string]string{}
	for _, name := range names {
		place, own := name, filepath.Base(filepath.Clean(name))
		if remote.Is(name) {
			var err error
			if place, err = copyRemote(ctx, name, info); err != nil {
				return nil, err
			}
			own = filepath.Base(place)
		}
		found, err := filesBelow(ctx, place)
		if err != nil {
			return nil, usererr.Usage(err)
		}
		if len(found) == 0 {
			return nil, usererr.Usage(fmt.Errorf("%s contains no files to add", name))
		}
		for within, file := range found {
			if len(names) > 1 || within == "" {
				within = path.Join(own, within)
			}
			if other, twice := files[within]; twice {
				return nil, usererr.Usage(fmt.Errorf("the files %s and %s would have the same name in the dataset. "+
					"Move them into one folder with different names or subfolders, and add that folder", other, file))
			}
			files[within] = file
		}
	}
	return files, nil
}

func copyRemote(ctx context.Context, address string, info io.Writer) (string, error) {
	dir, err := remote.DefaultDir()
	if err != nil {
		return "", fmt.Errorf("cannot find a folder in which to cache remote files: %w", err)
	}
	t := display.NewTransfer(info, "fetching "+pathscope.RedactURL(address))
	defer t.End()
	place, err := (&remote.Copies{Dir: dir, Update: t.Update}).Get(ctx, address)
	if err != nil {
		return "", usererr.Usage(err)
	}
	return place, nil
}

// filesBelow lists the files in a folder, keyed by their paths relative to the folder. If the given path is a single
// file instead of a folder, the key of that file is "".
func filesBelow(ctx context.Context, place string) (map[string]string, error) {
	info, err := os.Stat(place)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		if !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is neither a file nor a folder", place)
		}
		return map[string]string{"": place}, nil
	}
	files := map[string]string{}
	top := os.DirFS(place)
	// Skip only hidden files, because a later job might need any other file.
	hidden := func(name string) bool { return strings.HasPrefix(path.Base(name), ".") }
	return files, inventory.Walk(ctx, top, ".", hidden, func(f inventory.File) error {
		if f.Type.IsDir() {
			return nil
		}
		file := filepath.Join(place, filepath.FromSlash(f.Name))
		to, err := fs.Stat(top, f.Name)
		if err != nil {
			return err
		}
		if !to.Mode().IsRegular() {
			return fmt.Errorf("%s is neither a regular file nor a link to one; remove it, or add the link's target explicitly", file)
		}
		files[f.Name] = file
		return nil
	})
}

func newDataList() *cobra.Command {
	var s connect.Session
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the named datasets of a running cluster, and the jobs that use them",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				all, err := c.DataSets(ctx)
				if err != nil {
					return err
				}
				return listData(cmd.OutOrStdout(), all, asJSON)
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

func listData(out io.Writer, all []*pb.DataVersion, asJSON bool) error {
	if asJSON {
		return display.JSONLine(out, jobjson.DataOf(all))
	}
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "no named datasets yet; `lockstep data add NAME PATH` adds one")
		return err
	}
	rows := [][]string{{"DATA", "FILES", "SIZE", "AGE", "ADDED BY", "JOBS", "REQUIRES"}}
	for _, v := range all {
		rows = append(rows, []string{dataRef(v), display.Thousands(v.GetFiles()), blobstore.Bytes(v.GetBytes()), display.Ago(v.GetAddedAt(), time.Now()), display.Dash(v.GetAddedBy()),
			display.Dash(strings.Join(v.GetJobs(), " ")), display.Dash(strings.Join(v.GetLabels(), ","))})
	}
	return display.Table(out, rows)
}

func newDataRemove() *cobra.Command {
	var s connect.Session
	cmd := &cobra.Command{
		Use:   "remove NAME[@VERSION]",
		Short: "Remove a named dataset, or one version of it, from a running cluster",
		Long: `Remove a version of a named dataset, or without @VERSION all of them, with their
files on the cluster. Nothing is removed while a job that has not ended uses it.`,
		Example: "  lockstep data remove clothes@1\n  lockstep data remove clothes",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, version, err := pathscope.ParseData(args[0])
			if err != nil {
				return usererr.Usage(err)
			}
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				err := c.RemoveData(ctx, name, version)
				var refusal *client.Error
				if errors.As(err, &refusal) && refusal.Code == codes.NotFound {
					return usererr.Hint(errors.New(refusal.Message), "`lockstep data list` lists all datasets")
				}
				if err != nil {
					return err
				}
				_, err = fmt.Fprintln(cmd.OutOrStdout(), "removed", args[0])
				return err
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	return cmd
}
