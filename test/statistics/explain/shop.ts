/** A shop's schema and workload, for judging the index advisor. */

export const shopSchema = `
CREATE TABLE customers (id INTEGER PRIMARY KEY, email TEXT NOT NULL, username TEXT UNIQUE, name TEXT,
  country TEXT, city TEXT, created_at INTEGER, deleted_at INTEGER, profile TEXT);
CREATE TABLE categories (id INTEGER PRIMARY KEY, parent_id INTEGER REFERENCES categories, name TEXT);
CREATE TABLE products (id INTEGER PRIMARY KEY, category_id INTEGER REFERENCES categories, sku TEXT UNIQUE,
  name TEXT, price INTEGER, stock INTEGER);
CREATE TABLE orders (id INTEGER PRIMARY KEY, customer_id INTEGER REFERENCES customers ON DELETE CASCADE,
  status TEXT, total INTEGER, created_at INTEGER, shipped_at INTEGER, coupon TEXT);
CREATE TABLE order_items (order_id INTEGER REFERENCES orders ON DELETE CASCADE,
  product_id INTEGER REFERENCES products, quantity INTEGER, PRIMARY KEY (order_id, product_id)) WITHOUT ROWID;
CREATE TABLE reviews (id INTEGER PRIMARY KEY, product_id INTEGER REFERENCES products,
  customer_id INTEGER REFERENCES customers, rating INTEGER, body TEXT, created_at INTEGER);
CREATE INDEX reviews_product ON reviews (product_id);
CREATE INDEX reviews_created ON reviews (created_at);
CREATE TABLE "Session" ("id" TEXT PRIMARY KEY, "userId" INTEGER, "token" TEXT, "expiresAt" INTEGER);
CREATE TABLE jobs (id INTEGER PRIMARY KEY, queue TEXT, priority INTEGER, run_at INTEGER, done INTEGER);
CREATE INDEX jobs_pending ON jobs (run_at) WHERE done = 0;
CREATE VIEW order_details AS SELECT o.id, o.total, o.coupon AS code, c.email AS buyer
  FROM orders o JOIN customers c ON c.id = o.customer_id;
CREATE VIEW spending AS SELECT customer_id, sum(total) AS spent FROM orders GROUP BY customer_id;
`;

const rows = (count: number, table: string, values: string): string =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})
   INSERT INTO ${table} SELECT ${values} FROM n;`;

export const shopRows = [
  rows(
    500,
    'customers',
    `i, 'e' || i, 'u' || i, 'n' || (i * 7 % 499), 'c' || (i % 40), 't' || (i % 90), i * 13 % 500, NULL, '{"plan":' || (i % 50) || '}'`,
  ),
  rows(200, 'categories', `i, nullif(i / 4, 0), 'k' || i`),
  rows(500, 'products', `i, 1 + i % 200, 's' || i, 'p' || i, i * 17 % 500, i % 100`),
  rows(
    2000,
    'orders',
    `i, 1 + i % 500, 's' || (i % 23), i * 31 % 2000, i * 7 % 2000, iif(i % 50, i, NULL), 'x' || (i % 301)`,
  ),
  rows(4000, 'order_items', '1 + i % 2000, 1 + i % 499, 1 + i % 5'),
  rows(2000, 'reviews', `i, 1 + i % 100, 1 + i % 499, 1 + i % 5, 'text', i * 11 % 2000`),
  rows(500, '"Session"', `'id' || i, i % 100, 't' || i, i * 3 % 500`),
  rows(1000, 'jobs', `i, 'q' || (i % 20), i % 7, i * 3 % 1000, i % 10 > 0`),
].join('\n');

const lines = (text: string): string[] => text.trim().split('\n');

/** Statements that scan or sort for want of an index. */
export const needyStatements = lines(`
SELECT * FROM customers WHERE email = 'e7'
SELECT * FROM orders WHERE customer_id = 7 AND status = 's6'
SELECT * FROM orders WHERE created_at BETWEEN 10 AND 20
SELECT * FROM orders WHERE status = 's3' AND total > 1900
SELECT * FROM orders WHERE customer_id = 7 ORDER BY created_at DESC LIMIT 10
SELECT * FROM orders ORDER BY total DESC LIMIT 10
SELECT * FROM products ORDER BY price DESC, name ASC LIMIT 10
SELECT * FROM orders WHERE shipped_at IS NULL
SELECT * FROM orders WHERE coupon IN ('x1', 'x2')
SELECT * FROM customers WHERE email = 'e7' OR name = 'n9'
SELECT * FROM customers WHERE email = 'E7' COLLATE NOCASE
SELECT * FROM customers WHERE name LIKE 'n12%'
SELECT * FROM customers WHERE lower(email) = 'e7'
SELECT * FROM customers WHERE profile ->> '$.plan' = 3
SELECT max(total) FROM orders
SELECT min(created_at) FROM orders WHERE customer_id = 7
SELECT status, count(*) FROM orders GROUP BY status
SELECT country, city, count(*) FROM customers GROUP BY country, city
SELECT DISTINCT country FROM customers
SELECT * FROM reviews WHERE product_id = 7 ORDER BY rating DESC
SELECT * FROM order_items WHERE product_id = 7
SELECT * FROM order_items WHERE order_id = 7 ORDER BY quantity
SELECT status AS state, total AS amount FROM orders ORDER BY state, amount DESC LIMIT 5
SELECT "orders"."id", "orders"."coupon", "orders"."total" FROM "orders" ORDER BY 2 ASC, 3 DESC LIMIT 5
SELECT * FROM jobs WHERE queue = 'q1' AND done = 1 ORDER BY priority DESC, run_at LIMIT 1
SELECT * FROM orders WHERE (created_at, id) > (1990, 5) ORDER BY created_at, id LIMIT 20
SELECT o.* FROM customers c JOIN orders o ON o.customer_id = c.id WHERE c.email = 'e7'
SELECT o.* FROM customers c JOIN orders o ON o.customer_id = c.id WHERE c.id = 7
SELECT c.name, count(o.id) FROM customers c LEFT JOIN orders o ON o.customer_id = c.id GROUP BY c.id
SELECT p.name FROM orders o JOIN order_items i ON i.order_id = o.id JOIN products p ON p.id = i.product_id WHERE o.coupon = 'x5'
SELECT c.email FROM products p JOIN order_items i ON i.product_id = p.id JOIN orders o ON o.id = i.order_id JOIN customers c ON c.id = o.customer_id WHERE p.sku = 's9'
SELECT b.* FROM categories a JOIN categories b ON b.parent_id = a.id WHERE a.name = 'k3'
SELECT * FROM orders JOIN reviews USING (customer_id) WHERE orders.id = 7
SELECT * FROM order_details WHERE buyer = 'e7'
SELECT * FROM order_details WHERE code = 'x7'
SELECT * FROM spending WHERE customer_id = 7
SELECT name, (SELECT count(*) FROM reviews r WHERE r.customer_id = c.id) FROM customers c WHERE c.id < 20
SELECT * FROM customers c WHERE NOT EXISTS (SELECT 1 FROM orders o WHERE o.customer_id = c.id)
SELECT * FROM products WHERE category_id IN (SELECT id FROM categories WHERE parent_id = 3)
SELECT id FROM orders WHERE coupon = 'x1' UNION ALL SELECT id FROM customers WHERE city = 't1'
WITH RECURSIVE tree(id) AS (SELECT 9 UNION ALL SELECT c.id FROM categories c JOIN tree ON c.parent_id = tree.id) SELECT * FROM tree
SELECT id, row_number() OVER (PARTITION BY customer_id ORDER BY total DESC) FROM orders
UPDATE orders SET status = 'late' WHERE shipped_at IS NULL AND created_at < 100
UPDATE products SET stock = stock - i.quantity FROM order_items i WHERE i.product_id = products.id AND products.name = 'p7'
DELETE FROM "Session" WHERE "expiresAt" < 10
DELETE FROM customers WHERE id = 500
INSERT INTO jobs (queue) SELECT coupon FROM orders WHERE total = 7
SELECT "orders"."id", "orders"."customer_id", "orders"."status" FROM "orders" INNER JOIN "customers" ON ("orders"."customer_id" = "customers"."id") WHERE ("customers"."country" = 'c3' AND "orders"."status" = 's1') ORDER BY "orders"."created_at" DESC LIMIT 21
SELECT "orders"."status" AS "status", SUM("orders"."total") AS "sum" FROM "orders" WHERE "orders"."customer_id" = 7 GROUP BY 1 ORDER BY 1 ASC
SELECT 1 AS one FROM "customers" WHERE "customers"."email" = 'e7' AND "customers"."id" != 3 LIMIT 1
SELECT "reviews".* FROM "reviews" WHERE "reviews"."customer_id" IN (1, 2, 3)
SELECT \`main\`.\`Session\`.\`id\`, \`main\`.\`Session\`.\`userId\` FROM \`main\`.\`Session\` WHERE (\`main\`.\`Session\`.\`token\` = 't7' AND 1=1) LIMIT 1 OFFSET 0
SELECT * FROM \`customers\` WHERE city = 't7' AND \`customers\`.\`deleted_at\` IS NULL ORDER BY \`customers\`.\`id\` LIMIT 1
SELECT count(*) AS count_1 FROM (SELECT products.id AS products_id, products.price AS products_price FROM products WHERE products.category_id = 7 AND products.price <= 400) AS anon_1
select "id", (select coalesce(json_group_array(json_array("id", "total")), '[]') as "data" from (select * from "orders" "c_orders" where "c_orders"."customer_id" = "c"."id" order by "c_orders"."created_at" desc limit 5) "c_orders") as "orders" from "customers" "c" where "c"."id" = 7
select o1_0.id,o1_0.total from orders o1_0 left join customers c1_0 on c1_0.id=o1_0.customer_id where c1_0.username='u7' order by o1_0.total desc limit 10
`);

/** Statements that already have the index that they need, or that no index could help. */
export const servedStatements = lines(`
SELECT * FROM customers WHERE id = 7
SELECT * FROM customers WHERE username = 'u7' AND deleted_at IS NULL
SELECT * FROM "Session" WHERE "id" = 'id7' LIMIT 1
SELECT * FROM orders WHERE id IN (1, 2, 3) ORDER BY total
SELECT * FROM customers WHERE id IN (1, 2, 3) AND deleted_at IS NULL ORDER BY name
SELECT * FROM orders WHERE id > 1990 ORDER BY id LIMIT 20
SELECT * FROM orders ORDER BY id DESC LIMIT 20
SELECT * FROM reviews ORDER BY created_at DESC LIMIT 20
SELECT * FROM reviews WHERE product_id = 7
SELECT * FROM reviews WHERE product_id IN (1, 2, 3) AND body IS NULL ORDER BY rating
SELECT * FROM reviews WHERE created_at > 1990 AND body IS NULL ORDER BY rating
SELECT * FROM reviews WHERE product_id = 7 ORDER BY id DESC
SELECT * FROM order_items WHERE order_id = 7 ORDER BY product_id
SELECT product_id, count(*) FROM reviews GROUP BY product_id
SELECT * FROM jobs WHERE done = 0 ORDER BY run_at LIMIT 1
SELECT * FROM orders o JOIN customers c ON c.id = o.customer_id WHERE o.id = 7
SELECT * FROM orders o JOIN customers c ON c.id = o.customer_id
SELECT * FROM products p JOIN reviews r ON r.product_id = p.id WHERE p.sku = 's7'
SELECT * FROM order_details WHERE id = 7
SELECT email FROM customers
SELECT count(*) FROM orders
SELECT sum(total) FROM orders
SELECT max(id) FROM orders
SELECT max(created_at) FROM reviews
SELECT max(length(name)) FROM products
SELECT * FROM products WHERE name LIKE '%7'
SELECT * FROM orders WHERE status <> 's1'
SELECT * FROM products ORDER BY random() LIMIT 1
UPDATE products SET stock = 0 WHERE sku = 's7'
DELETE FROM orders WHERE id = 7
INSERT INTO customers (email) VALUES ('a'), ('b') RETURNING id
INSERT INTO products (sku) VALUES ('s7') ON CONFLICT (sku) DO UPDATE SET stock = stock + 1
`);
