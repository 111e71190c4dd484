// Package pretrained builds the networks of Hugging Face models from their config.json, and loads their weights.
//
// # Terms
//
//	family    a model architecture, identified by model_type or by timm's architecture; each has one file here
//	backbone  the layers that turn tokens or pixels into hidden states
//	neck      the pretrained layers that some image models have between their pooling and their classifier
//	head      the layers that turn hidden states into scores for classes or tokens
//	adapter   a LoRA adapter saved by PEFT; its files are overlaid on the files of its base model
//	folder    the files of a model, from the Hugging Face Hub or on disk
//
// Layers have the same names as in transformers, without the backbone's prefix, so that tensors keep their names too.
// An example is "encoder.layer.0.attention.self.query.weight".
//
// [Open] reads the configuration from a folder. [Build] turns a configuration and [Options] into layers, and does no
// I/O.
//
// # Adding a family
//
// Write a function that appends the family's layers to a builder. Add the family to the list in families, with the
// prefix of its class names in transformers.
//
// Read every configuration value that affects the result, and reject the values that are not implemented. Pass all
// other known keys to harmless, because Folder.Unapplied reports any key that was never read.
//
// Finally, add the family to testdata/golden.py, golden_images.py or golden_timm.py. These scripts record the reference
// outputs of transformers and timm.
package pretrained
