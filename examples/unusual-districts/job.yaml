# Scores how unusual each district of California (1990) is. There is no target.
name: unusual-districts
data: {format: table, train: housing.csv, columns: {ocean_proximity: category}}
model: auto
recipe: denoising_autoencoder
