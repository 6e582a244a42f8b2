"""A site with a year of data, and all that operators and clients can ask of it."""
