package modelcmd

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// exportGGUF writes a GGUF file and its Modelfile.
func exportGGUF(cmd *cobra.Command, u modelUse, path, matrices string) error {
	parts, err := u.streamedParts()
	if err != nil {
		return err
	}
	convert := func(o model.GGUFOptions) (*model.GGUF, error) { return model.NewGGUF(parts, o) }
	if parts.Data == nil {
		m, err := u.open(cmd.Context())
		if err != nil {
			return err
		}
		defer m.Close()
		convert = m.GGUF
	}
	g, err := convert(model.GGUFOptions{Type: strings.ToLower(matrices)})
	if err != nil {
		return usererr.Usage(err)
	}
	if err := outfile.Replace(path, g.Write); err != nil {
		return err
	}
	modelfile := strings.TrimSuffix(path, ".gguf") + ".Modelfile"
	if err := outfile.Replace(modelfile, atomicfile.Bytes([]byte(g.Modelfile("./"+filepath.Base(path))))); err != nil {
		return err
	}
	lines := append([]string{fmt.Sprintf("%s: written; run it with `llama-server -m %[1]s`, or `ollama create NAME -f %s`", path, modelfile)}, g.Notes...)
	_, err = fmt.Fprintln(cmd.OutOrStdout(), strings.Join(lines, "\nnote: "))
	return err
}

// streamedParts returns the parts of a model file, whose matrices stay on disk. Data is nil if the file is not all that describes the model.
func (u *modelUse) streamedParts() (parts model.Parts, err error) {
	if u.path == "" || u.isPublished() || u.job.Path != "" || len(u.job.Overrides) > 0 {
		return parts, nil
	}
	file, err := model.ReadFileFor(u.path, model.Int8)
	if err != nil {
		return parts, u.unreadable(err)
	}
	parts.Name, parts.Weights = model.NameOf(u.path), file.Weights
	if parts.Job, err = u.spec(file); err == nil {
		parts.Data, _ = file.Data() // open says what is wrong
	}
	return parts, err
}
