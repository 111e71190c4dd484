package runs

import "path/filepath"

// ModelPath returns where the run keeps its own copy of the model, which later runs do not overwrite.
func (rec *Recorder) ModelPath() string { return filepath.Join(rec.dir, "model.safetensors") }
