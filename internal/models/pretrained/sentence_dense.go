package pretrained

import (
	"fmt"
	"path"
	"strings"
)

// DenseModules is a key in the SentenceConfig section of a Config. It lists the settings of the sentence-transformers
// Dense modules that project the embedding. These modules come after the Transformer and Pooling modules, so the first
// one is in the folder 2_Dense.
const DenseModules = "dense_modules"

const tanhClass = "torch.nn.modules.activation.Tanh"

// denseFolder returns the name of the folder of the i-th Dense module of a sentence-transformers model.
func denseFolder(i int) string { return fmt.Sprintf("%d_Dense", i+2) }

// denseModules returns the settings of each Dense module of a sentence-transformers model.
func (c Config) denseModules() []any {
	sentence, _ := c[SentenceConfig].(map[string]any)
	modules, _ := sentence[DenseModules].([]any)
	return modules
}

// readDense returns the settings of a Dense module.
func readDense(v values) any {
	v.only("use_residual", false)
	v.only("activation_function", identityClass, tanhClass)
	v.only("module_input_name", "sentence_embedding")
	v.only("module_output_name", "sentence_embedding")
	return fields{"in_features": float64(v.size("in_features")), "out_features": float64(v.size("out_features")),
		"bias": v.flag("bias", true), "activation_function": v.text("activation_function", tanhClass)}
}

// project appends the Dense modules of a sentence-transformers model, and returns the size of the resulting embedding.
// With LoRA these modules stay frozen, because a PEFT adapter only covers the backbone.
//
// Only a network that outputs embeddings has these modules. A classifier that is built on the model leaves them out.
func (b *builder) project() (size int) {
	size, b.inHead = b.Width, true
	for i, module := range b.config.denseModules() {
		v := b.values
		v.config, _ = module.(map[string]any)
		size = v.size("out_features")
		f := fields{"units": size, "bias": v.flag("bias", true)}
		if b.options.Mode != Full {
			f["lr_factor"] = 0.0
		}
		b.weighted("dense", denseFolder(i)+".linear", f)
		b.source(func(s *Source) { s.Prefix, s.Module = "", denseFolder(i) })
		if v.text("activation_function", tanhClass) == tanhClass {
			b.layer("tanh", "", nil)
		}
	}
	return size
}

// denseFiles returns the names of the weight files of a sentence-transformers model's Dense modules.
func (f *Folder) denseFiles() (names []string) {
	for i := range f.Config.denseModules() {
		names = append(names, path.Join(denseFolder(i), "model.safetensors"))
	}
	return names
}

// moduleNames returns a replacer that converts the tensor names in a Dense module's weight file to their names in the
// network.
func (f *Folder) moduleNames(file string) *strings.Replacer {
	if f.PooledHead {
		return strings.NewReplacer("linear.", "classifier.")
	}
	return strings.NewReplacer("linear.", path.Dir(file)+".linear.")
}
