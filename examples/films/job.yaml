# Recommends films, from those that each user has liked.
name: films
data:
  format: interactions
  train: ratings.csv
  test: {fraction: 0.2}
  user: userId
  item: movieId
  rating: rating
  time: timestamp
model: auto
