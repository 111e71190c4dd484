// Package model runs inference: it opens a model file, applies the network to new records, and
// returns results in the classes and units of the data. It needs neither a cluster nor the training data.
//
//	m, err := model.Open("digits.safetensors", model.Options{})
//	…
//	defer m.Close()
//	predictions, err := m.Predict(pixels)
//	fmt.Println(predictions[0].Class, predictions[0].Probability)
//
// # Terms
//
//	model file  a safetensors file: weights, and in its metadata the network and how the
//	            training data were encoded
//	record      what the network reads at once: a row, an image, a window of a series
//	coding      how values of the data become numbers: scaled by the means and deviations
//	            of the training data, or replaced by their index in its vocabulary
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
// OpenPretrained opens a model of the Hugging Face Hub as it was published. WriteSafetensors, WriteONNX and
// WriteHuggingFace export a model.
//
// # Cost
//
// A Model holds one copy of the weights, which all goroutines share. Each thread predicts up to 256 records
// at a time, and fewer if memory is short. The results are bit-identical on every machine and for any
// batch size.
package model
