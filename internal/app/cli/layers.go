package cli

import (
	"fmt"
	"io"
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
		Short: "List what a job file can name: layers, losses, optimizers and more",
		Long: `List what a job file can name: layers with the shape of their output, blocks,
losses, optimizers, schedules, metrics, recipes, data formats and augmentations.
Fields are shown with their defaults; those with =? are required. With NAME,
explain all fields of that entry.`,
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

// listEntries prints each entry's summary, shapes and fields, under the heading of its class.
func listEntries(out io.Writer, entries []nn.Entry) error {
	const nameWidth = 20
	p := newWrappedText(out)
	for i, e := range entries {
		if i == 0 || e.Class != entries[i-1].Class {
			p.heading(strings.ToUpper(e.Class))
		}
		var fields []string
		for _, f := range e.Fields {
			fields = append(fields, f.Name+preset(f))
		}
		p.paragraph("  "+e.Name, nameWidth, e.Summary)
		p.paragraph("", nameWidth, e.Shapes)
		p.paragraph("", nameWidth, strings.Join(fields, " "))
	}
	return p.flush()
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

func describeEntries(out io.Writer, entries []nn.Entry) error {
	p := newWrappedText(out)
	for _, e := range entries {
		p.heading(fmt.Sprintf("%s (%s)", e.Name, e.Class))
		p.paragraph("", 2, e.Summary)
		if e.Shapes != "" {
			p.paragraph("", 2, "shapes of a record: "+e.Shapes)
		}
		if len(e.Fields) > 0 {
			p.heading("FIELDS")
		}
		describeFields(p, "", e.Fields)
	}
	return p.flush()
}

// describeFields describes fields, each followed by its own fields. within is the path of the
// field that contains them, with a dot at its end.
func describeFields(p *wrappedText, within string, fields []nn.Field) {
	const nameWidth = 20
	for _, f := range fields {
		kind := f.Type
		if len(f.Values) > 0 {
			kind = strings.Join(f.Values, " | ")
		}
		switch {
		case f.Required:
			kind += "; required"
		case f.Default != nil:
			kind += fmt.Sprint("; default ", f.Default)
		}
		p.paragraph("  "+within+f.Name, nameWidth, kind)
		p.paragraph("", nameWidth, f.Summary)
		describeFields(p, within+f.Name+".", f.Fields)
	}
}
