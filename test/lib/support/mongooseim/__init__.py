"""A real MongooseIM (servers.py), an app's traffic (story.py), and how answers are compared (view.py)."""
