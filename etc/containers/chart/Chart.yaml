apiVersion: v2
name: meerkat
description: A cluster of the XMPP server Meerkat
type: application
version: 1.1.0
appVersion: "0.5.0"
kubeVersion: ">=1.25.0-0"
