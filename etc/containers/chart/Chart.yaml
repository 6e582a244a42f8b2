apiVersion: v2
name: meerkat
description: A cluster of the XMPP server Meerkat
type: application
version: 1.0.0
kubeVersion: ">=1.25.0-0"
