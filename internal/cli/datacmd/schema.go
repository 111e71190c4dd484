package datacmd

import (
	"encoding/json"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// NewSchema returns the `lockstep schema` command.
func NewSchema(r job.Reader) *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of job files, for editors",
		Long: `Print the JSON Schema of job files. With it, editors complete fields, show their
descriptions and mark mistakes. Save it beside your job files, and begin each
with this line:

  # yaml-language-server: $schema=lockstep.schema.json

The schema checks names, types and ranges. ` + "`lockstep validate`" + ` also checks that
the fields fit each other and the data.`,
		Example: "  lockstep schema > lockstep.schema.json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			out := json.NewEncoder(display.Raw(cmd.OutOrStdout()))
			out.SetIndent("", "  ")
			out.SetEscapeHTML(false)
			return out.Encode(r.JSONSchema())
		},
	}
}
