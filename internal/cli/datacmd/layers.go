package datacmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// NewLayers returns the `lockstep layers` command.
func NewLayers(r job.Reader) *cobra.Command {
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
				entries = named(all, args[0])
				if len(entries) == 0 {
					return usererr.Usage(usererr.Hint(fmt.Errorf("no layer or other job component is named %q%s", args[0], suggest.DidYouMean(args[0], names(all))),
						"`lockstep layers` lists all names"))

				}
			}
			switch out := cmd.OutOrStdout(); {
			case asJSON:
				return display.JSONLine(out, entries)
			case len(args) == 1:
				return describeEntries(out, entries)
			default:
				return listEntries(out, entries)
			}
		},
	}
	cliflag.JSON(cmd, &asJSON)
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

// listEntries prints the summary, shapes and fields of each catalog entry, under a heading for each class such as
// layers or losses.
func listEntries(out io.Writer, entries []nn.Entry) error {
	const nameWidth = 20
	p := display.NewWrappedText(out)
	for i, e := range entries {
		if i == 0 || e.Class != entries[i-1].Class {
			p.Heading(strings.ToUpper(e.Class))
		}
		var fields []string
		for _, f := range e.Fields {
			fields = append(fields, f.Name+defaultSuffix(f))
		}
		p.Paragraph("  "+e.Name, nameWidth, e.Summary)
		p.Paragraph("", nameWidth, e.Shapes)
		p.Paragraph("", nameWidth, strings.Join(fields, " "))
	}
	return p.Flush()
}

// defaultSuffix formats a field's default value as a suffix for its name, such as "=3". It returns "=?" if the field is
// required.
func defaultSuffix(f nn.Field) string {
	switch {
	case f.Required:
		return "=?"
	case f.Default == nil || f.Default == "":
		return ""
	}
	return fmt.Sprint("=", f.Default)
}

func describeEntries(out io.Writer, entries []nn.Entry) error {
	p := display.NewWrappedText(out)
	for _, e := range entries {
		p.Heading(fmt.Sprintf("%s (%s)", e.Name, e.Class))
		p.Paragraph("", 2, e.Summary)
		if e.Shapes != "" {
			p.Paragraph("", 2, "shapes of a record: "+e.Shapes)
		}
		if len(e.Fields) > 0 {
			p.Heading("FIELDS")
		}
		describeFields(p, "", e.Fields)
	}
	return p.Flush()
}

// describeFields prints the description of each field, followed by the descriptions of its nested fields. The string
// argument is the path of the enclosing field, with a trailing dot.
func describeFields(p *display.WrappedText, within string, fields []nn.Field) {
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
		p.Paragraph("  "+within+f.Name, nameWidth, kind)
		p.Paragraph("", nameWidth, f.Summary)
		describeFields(p, within+f.Name+".", f.Fields)
	}
}
