<?php
$db = new PDO('sqlite:app.db');
$db->sqliteCreateFunction('reversed', 'strrev');
$db->exec('CREATE TABLE notes (body); ALTER TABLE notes RENAME body TO text');
$db->prepare('INSERT INTO notes VALUES (reversed(?))')->execute(['tpek']);
$db->beginTransaction();
$db->exec('DELETE FROM notes');
$db->rollBack();
echo $db->query('SELECT text FROM notes')->fetchColumn();
