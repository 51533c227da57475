apiVersion: v2
name: dqlited
description: Highly available SQLite as a service
version: 0.8.0
appVersion: 0.8.0
