apiVersion: v2
name: dqlited
description: Highly available SQLite as a service
version: 0.10.0
appVersion: 0.10.0
