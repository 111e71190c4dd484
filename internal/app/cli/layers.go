package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func newLayers(r job.Reader) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "layers [NAME]",
		Short: "List what a job file can name: layers, losses, optimizers, metrics, recipes, formats, augmentations",
		Long: `List what a job file can name: layers with the shape of their output, losses,
optimizers, schedules, metrics, recipes, data formats and augmentations. Fields are
shown with their defaults; those with =? are required. With NAME, explain all fields
of that entry.`,
		Example: "  lockstep layers\n  lockstep layers conv2d",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			entries := r.Catalogue()
			if len(args) == 1 {
				all := entries
				if entries = named(all, args[0]); len(entries) == 0 {
					return usageError{hint{fmt.Errorf("nothing is named %q%s", args[0], suggest.DidYouMean(args[0], names(all))),
						"`lockstep layers` lists all names"}}
				}
			}
			switch out := cmd.OutOrStdout(); {
			case asJSON:
				return jsonLine(out, entries)
			case len(args) == 1:
				return describeEntries(out, entries)
			default:
				return listEntries(out, entries)
			}
		},
	}
	addJSON(cmd, &asJSON)
	return cmd
}

func named(entries []nn.Entry, name string) []nn.Entry {
	var out []nn.Entry
	for _, e := range entries {
		if e.Name == name {
			out = append(out, e)
		}
	}
	return out
}

func names(entries []nn.Entry) []string {
	var out []string
	for _, e := range entries {
		out = append(out, e.Name)
	}
	return out
}

func listEntries(out io.Writer, entries []nn.Entry) error {
	rows := [][]string{{"KIND", "NAME", "FIELDS", "SUMMARY"}}
	for _, e := range entries {
		var fields []string
		for _, f := range e.Fields {
			fields = append(fields, f.Name+preset(f))
		}
		rows = append(rows, []string{e.Class, e.Name, dash(strings.Join(fields, " ")), join("; ", e.Summary, e.Shapes)})
	}
	return table(out, rows)
}

// preset returns the default of a field, such as "=3", or "=?" if the field is required.
func preset(f nn.Field) string {
	switch {
	case f.Required:
		return "=?"
	case f.Default == nil || f.Default == "":
		return ""
	}
	return fmt.Sprint("=", f.Default)
}

// join joins the parts that are not empty.
func join(between string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), between)
}

func describeEntries(out io.Writer, entries []nn.Entry) error {
	for _, e := range entries {
		fmt.Fprintf(out, "%s (%s): %s\n", e.Name, e.Class, e.Summary)
		if e.Shapes != "" {
			fmt.Fprintln(out, "shapes of a record:", e.Shapes)
		}
		rows := [][]string{{"FIELD", "TYPE", "DEFAULT", "SUMMARY"}}
		if rows = append(rows, fieldRows("", e.Fields)...); len(rows) == 1 {
			continue
		}
		if err := table(out, rows); err != nil {
			return err
		}
	}
	return nil
}

// fieldRows describes fields, each followed by its own fields. within is the path of the field
// that contains them, with a dot at its end.
func fieldRows(within string, fields []nn.Field) [][]string {
	var rows [][]string
	for _, f := range fields {
		value := "none"
		switch {
		case f.Required:
			value = "required"
		case f.Default != nil:
			value = fmt.Sprint(f.Default)
		}
		kind := f.Type
		if len(f.Values) > 0 {
			kind = strings.Join(f.Values, "|")
		}
		rows = append(rows, []string{within + f.Name, kind, value, f.Summary})
		rows = append(rows, fieldRows(within+f.Name+".", f.Fields)...)
	}
	return rows
}
