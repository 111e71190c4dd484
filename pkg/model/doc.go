// Package model runs inference. It opens a model file, applies the network to new records, and returns the results as
// the class names and in the units of the original data. It needs neither a cluster nor the training data.
//
//	m, err := model.Open("digits.safetensors", model.Options{})
//	…
//	defer m.Close()
//	predictions, err := m.Predict(pixels)
//	fmt.Println(predictions[0].Class, predictions[0].Probability)
//
// # Terms
//
// A model file is a safetensors file with the weights. Its metadata describe the network and how the training data were
// encoded.
//
// A record is one input example, such as a table row, an image or a window of a time series.
//
// The encoding, called coding in some names, is how raw values become network inputs. For example, numbers are
// standardized with the mean and standard deviation of the training data, and words are replaced by their index in its
// vocabulary.
//
// # What a model can do
//
//	classifier, regression   Predict, PredictFile, EvaluateFiles, Explain, Importances
//	model of arrays          Predict, PredictMatrix, PredictFile, EvaluateFiles
//	forecaster               PredictFile, EvaluateFiles, SeriesErrors
//	embeddings               Predict, PredictFile
//	GAN                      Sample
//	variational autoencoder  Sample, Reconstruct
//	autoencoder              Reconstruct
//	autoencoder of a table   Predict, PredictFile: anomaly scores
//	language model           Continue, Complete, Chat, Generate
//
// [OpenPretrained] opens a model from the Hugging Face Hub as it was published. [Model.WriteSafetensors],
// [Model.WriteONNX] and [Model.WriteHuggingFace] export a model.
//
// # Cost
//
// A Model holds one copy of the weights, which all goroutines share. Each thread predicts up to 256 records at a time,
// and fewer if memory is short. The results are bit-identical on every machine and for any batch size.
package model
