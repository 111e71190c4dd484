package modelcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// exportGGUF writes a GGUF file and its Modelfile.
func exportGGUF(cmd *cobra.Command, u modelUse, path, matrices string) error {
	if err := u.guard(cmd.Context()); err != nil {
		return err
	}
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
	text := g.Modelfile("./" + filepath.Base(path))
	modelfile, notes := modelfileName(strings.TrimSuffix(path, ".gguf"), text)
	if err := outfile.Replace(modelfile, atomicfile.Bytes([]byte(text))); err != nil {
		return err
	}
	written := fmt.Sprintf("%s: written; run it with `llama-server -m %[1]s`, or `ollama create NAME -f %s`", path, modelfile)
	_, err = fmt.Fprintln(cmd.OutOrStdout(), strings.Join(slices.Concat([]string{written}, notes, g.Notes), "\nnote: "))
	return err
}

// modelfileName returns a name that is free or has this text already. Users edit Modelfiles, and did not name this one.
func modelfileName(stem, text string) (name string, notes []string) {
	name = stem + ".Modelfile"
	for n := 2; ; n++ {
		if old, err := os.ReadFile(name); err != nil || string(old) == text {
			return name, notes
		}
		name, notes = fmt.Sprintf("%s-%d.Modelfile", stem, n), []string{stem + ".Modelfile has other content, and is left as it is"}
	}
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
